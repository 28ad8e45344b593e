package index

import (
	"slices"
	"strings"
	"sync"
)

// Nicknames returns the folded given name followed by its variants; for example, "Joe" gives joe, joseph and others. A
// name in several groups, such as alex, gives the members of all of them. Names are expanded at query time, so changing
// the table requires no reindexing.
func Nicknames(given string) []string {
	name := Fold(given)
	if name == "" {
		return nil
	}
	names := []string{name}
	for _, group := range nicknameGroups()[name] {
		for _, other := range group {
			if !slices.Contains(names, other) {
				names = append(names, other)
			}
		}
	}
	return names
}

// nicknameGroups maps a name to its groups. It is built on first use.
var nicknameGroups = sync.OnceValue(func() map[string][][]string {
	groups := map[string][][]string{}
	for line := range strings.Lines(nicknameTable) {
		group := strings.Fields(line)
		for _, name := range group {
			groups[name] = append(groups[name], group)
		}
	}
	return groups
})
