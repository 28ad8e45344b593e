package importer

import "vertebra/storage/spool"

// number is an NHS number.
type number [numberBytes]byte

// mergeGroups maps each number that a merge names to the lowest number that merges connect it with. That choice does
// not depend on the order of the merges, so a resumed import finds the same groups.
type mergeGroups map[number]number

func readMergeGroups(links *spool.Spool) (mergeGroups, error) {
	groups := mergeGroups{}
	err := links.Read(0, func(from, into []byte) error {
		low, high := groups.root(number(from)), groups.root(number(into))
		if string(low[:]) > string(high[:]) {
			low, high = high, low
		}
		groups[high] = low
		return nil
	})
	for n := range groups {
		groups[n] = groups.root(n)
	}
	return groups, err
}

// root returns the lowest number of n's group so far. It adds n if necessary, and shortens the path.
func (g mergeGroups) root(n number) number {
	if _, known := g[n]; !known {
		g[n] = n
	}
	for g[n] != n {
		g[n] = g[g[n]]
		n = g[n]
	}
	return n
}
