// Package newborn stores the results of newborn screening with the child: the blood spot test, the hearing screen and
// the physical examination.
//
// It has no API of its own. Publishers send the results as STU3 event messages, and this package converts each result
// to an R4 Observation before the message is forwarded. The whole record, the record search and exports read them
// through [ExportSpec], and apply the visibility rule for Observation.
//
// A screening is identified by the publishing organisation, its event type and the identifier of its Encounter. The
// message with the latest meta.lastUpdated determines its results, whatever the order of arrival.
package newborn
