// Package recordsearch finds words in one patient's records, for healthcare workers.
//
// It has no index, because a patient has few records. Each service reads its own records for the caller (service.Section),
// the visibility rule of each type redacts them, and only then are the words matched. No record is therefore found by a
// detail that the caller may not see. The response names each section that the caller may not search, so that "not found"
// never hides "not searched".
package recordsearch
