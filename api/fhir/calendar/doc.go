// Package calendar derives days, ages, deadlines and periods from instants, in British time.
//
// Patients and clinicians count in British days, which in summer begin an hour before those of UTC. The package keeps
// the two kinds of value apart: a [Day] is a date without a time, and a [time.Time] is always a true instant. [DayOf]
// converts one way, and [Day.Start] and [Day.End] the other. [Parse] reads a FHIR date or dateTime as the [Span] of
// instants that it covers.
//
// Months differ in length, and two rules follow from that. A deadline never spills into the following month, so one
// month after 31 January is the last day of February ([Day.AddMonths]). An age is never reached early, so a person who
// was born on 29 February is a year older on 1 March in other years ([Age], [Birthday]).
//
// The package needs no time zone files on the machine. Its functions are safe for concurrent use, and return instants
// in UTC unless they say otherwise.
package calendar
