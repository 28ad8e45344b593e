// Package ods serves the directory of organisations in the form of the Organisation Data Service's ORD API, and stores
// the rows of the public files. The data is open: requests need no token and are not audited.
package ods
