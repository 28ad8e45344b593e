// Package referrals lets any service send a person to any other, and book a time there (contract
// referrals-and-booking.md). It has the register of services, their slots, the referrals and
// bookings of each person, and the notes of where a person has sought help.
//
// Contract: [Service] declares the service and [Node.Serve] returns its operations; [Node] is what both
// need of other services. A referral or booking is changed by one [transition], whether a message,
// a POST or a PUT asks for it. Rules are pure functions of a record.Reader and the request. An
// error for the client is an *fhir.Issue; any other error is a fault of the cluster or of what is
// stored. Everything is safe for concurrent use.
package referrals
