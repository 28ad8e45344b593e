// Package tabulartest saves a table in the many forms that spreadsheets, scripts and editors produce. Every reader of
// tables calls [Run] in its tests, so a form that is added here is checked against all of them.
package tabulartest
