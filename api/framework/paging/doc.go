// Package paging divides lists into pages.
//
// Each item of a list has a position: a string that sorts in the order of the list, and that does not depend on other
// items, on a node or on a shard. A page is the first items after a position, so writes between two pages neither repeat
// nor hide an item that keeps its position. A [Window] selects those items.
//
// Positions may contain NHS numbers and dates, and URLs reach logs. A [Pager] therefore seals a position before a client
// receives it.
package paging
