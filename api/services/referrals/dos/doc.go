// Package dos is the Directory of Services: it finds care services by need, age, place, opening hours and capacity.
//
// It searches the register that package referrals writes, and itself stores only capacities. Each node mirrors the
// register in memory, indexed by code and by the cell of a grid. A search therefore visits only the nearby services
// that have one of its codes, and reads from disk only those on its page. The index is derived from the stored
// resources alone, so it does not matter which release wrote them.
//
// The register accepts resources that are not valid FHIR. A position or hours that cannot be read never match.
//
// The place of a search may be a patient's home. It must not appear in an error, a log or an audit entry.
package dos
