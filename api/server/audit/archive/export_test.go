package archive

// Each runs the query of an export.
var Each = (*Archive).each
