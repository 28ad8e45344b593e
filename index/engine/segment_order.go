package engine

import (
	"slices"
	"strings"

	bleve "github.com/blevesearch/bleve_index_api"
	segment "github.com/blevesearch/scorch_segment_api/v2"
	zap "github.com/blevesearch/zapx/v17"
)

// orderedSegments builds bleve's usual segments, with the documents numbered in the order of their IDs.
//
// Bleve takes a batch's documents from a map, and so in random order. Building and merging a segment both walk the IDs in
// sorted order, and would miss the processor's cache for every document.
type orderedSegments struct{ zap.ZapPlugin }

// NewUsing implements scorch.SegmentPlugin.
func (p *orderedSegments) NewUsing(documents []bleve.Document, config map[string]any) (segment.Segment, uint64, error) {
	slices.SortFunc(documents, func(a, b bleve.Document) int { return strings.Compare(a.ID(), b.ID()) })
	return p.ZapPlugin.NewUsing(documents, config)
}
