// Package recall finds all patients who received a lot or a medicine, through a vaccination, a dispensed prescription
// or a submitted activity, and those who received an implant.
//
// The service stores nothing. Each node derives search documents from those records (document.go). A search yields one
// match per patient, which says whether the patient may be listed. It reads records only to check dates or a second
// criterion. The patients of the requested page are then read at the position of the search (page.go).
package recall
