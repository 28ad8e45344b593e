package requests

import (
	"slices"

	"vertebra/storage/record"
)

// markInherited marks the writes of m that rewrite a version from before a restore or a recovery. The rewritten version
// gets a log index of the current era, and without the mark its successor could repeat a version that was lost.
//
// The writes are copied first, since the transaction function may have retained them.
func markInherited(m *record.Mutation, era uint64) {
	inherits := func(w record.Write) bool { return w.Reindexes != 0 && w.Reindexes>>record.EraBits < era }
	if era < record.FirstEraAfterLoss || !slices.ContainsFunc(m.Writes, inherits) {
		return
	}
	m.Writes = slices.Clone(m.Writes)
	for i, w := range m.Writes {
		m.Writes[i].Inherited = inherits(w)
	}
}
