// Package patientrecord returns a patient's whole record ($everything), an International Patient Summary ($summary) and
// vaccination certificates ($health-cards-issue).
//
// It stores nothing about patients. Each service declares its service.RecordPart, and all three operations are built
// from the same read:
//
//  1. Open one linearizable view for each of the patient's NHS numbers, and keep them open (snapshot.go).
//  2. Read each part that the caller may see, and redact it by its visibility rule (collect.go).
//  3. Format the result (everything.go, summary.go, cards.go).
//
// A type that is left out is always named in the result, whether or not the patient has such resources.
package patientrecord
