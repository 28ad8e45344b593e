// Package history generates the past of the synthetic patients of package people: prescriptions, summaries, pointers,
// earlier versions of the Patient, and accesses.
//
// Everything depends only on the seed, the patient and the calendar, so a longer span has the events of a shorter one
// and more. Use has a long tail: four in ten patients hardly ever have a prescription, and a few have hundreds a year.
// Each practice and pharmacy uses one of four suppliers, whose messages differ in the order of fields and entries, in
// optional elements, and in how they write IDs and times. The codes of medicines and conditions are synthetic.
package history
