// Package xml converts FHIR resources between XML and the *fhir.Value that represents their JSON form.
//
// XML does not say whether an element is a list, a number or a string, and JSON does not fix the order of elements. The
// tables of package schema supply both. An element that its type does not define is an error in both directions. All
// functions are safe for concurrent use.
package xml
