// Package areafile reads a table that maps postcodes or GP practices to local authorities, commissioning groups and
// countries.
//
// It reads the ONS Postcode Directory and the National Statistics Postcode Lookup by their column names, the NHS
// Postcode Directory (which has no header) by position, and an operator's own table by plain column names. The table
// may have been saved by a spreadsheet, in any common encoding and with any common separator.
package areafile
