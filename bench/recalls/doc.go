// Package recalls measures and checks recall queries on a node loaded with synthetic patients and vaccinations.
//
// Expected results come from a scan of the generated data. The node must trust gateway headers. Each run writes to new
// lots, so it can be repeated.
package recalls
