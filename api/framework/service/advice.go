package service

import (
	"fmt"
	"strings"
	"time"
)

// AdviceAge is how stale the data behind a note of [Hooks.Advise] may be.
const AdviceAge = 5 * time.Second

// NameSome joins the first few names for a note of [Hooks.Advise], and counts the rest.
func NameSome(names []string) string {
	const named = 10
	if len(names) <= named {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), len(names)-named)
}
