// Package recall finds everybody who was given a lot or a medicine: by a vaccination, a dispensed prescription or a submitted
// activity.
//
// The service stores nothing. Each node makes a document of each such record for its search index (document.go). A search
// yields one match for each person, which says whether the person may be listed, and reads no record unless dates or a second
// criterion have to be checked. Only the people of one page are then read, at the position of the search (page.go).
package recall
