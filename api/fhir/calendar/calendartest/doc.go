// Package calendartest lists the midnights at which rules about days are most likely to go wrong. It states them
// without package calendar, so that tests do not compare that package with itself.
package calendartest
