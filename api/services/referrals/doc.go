// Package referrals implements referrals and bookings between healthcare services; see docs/services/referrals.md. It stores the
// registry of services, their appointment slots, and each patient's referrals, bookings and recent encounters.
//
// The files named ereferral implement a second API on the same records; see docs/services/e-referrals.md.
//
// Every change to a referral or booking is a [transition], whether it arrives as a message, a POST or a PUT. DESIGN.md
// describes the protocols that span shards. Client errors are of type *fhir.Issue.
package referrals
