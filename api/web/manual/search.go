package manual

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strings"

	"vertebra/api/web"
)

// maxHits limits the results that a search lists.
const maxHits = 30

// The parameters of the ranking.
const (
	// saturation and lengthBias are k1 and b of BM25.
	saturation = 1.2
	lengthBias = 0.5
	// These weigh an occurrence, relative to a whole word in the text.
	prefixWeight  = 0.3
	titleWeight   = 2
	headingWeight = 5
	// literalBoost ranks the flag --shards above the word "shards".
	literalBoost = 4
)

// results is the outcome of a search.
type results struct {
	Hits []hit
	// Total also counts the passages beyond maxHits.
	Total int
	// Partial is set if no passage has all required terms, so that the hits have only some of them.
	Partial bool
}

// hit is a passage that was found. Place names its page.
type hit struct {
	URL, Heading, Place string
	Snippet             []fragment
}

// candidate is a passage with at least one required term.
type candidate struct {
	*entry
	// frequency is the weighted number of occurrences of each term.
	frequency [maxTerms]float32
	// complete is set if the passage and its page's title have all required terms.
	complete     bool
	boost, score float64
}

// search ranks the passages by BM25F over the page's title, the heading and the text. Passages with equal scores keep
// the order of the manual.
func (x *index) search(q query) results {
	var found []*candidate
	var passagesWith [maxTerms]float64
	for i := range x.entries {
		if c := x.match(q, &x.entries[i]); c != nil {
			found = append(found, c)
			for term, frequency := range c.frequency {
				if frequency > 0 {
					passagesWith[term]++
				}
			}
		}
	}
	anyComplete := slices.ContainsFunc(found, func(c *candidate) bool { return c.complete })
	found = slices.DeleteFunc(found, func(c *candidate) bool { return anyComplete && !c.complete })
	for term, n := range passagesWith {
		rarity := math.Log(1 + (float64(len(x.entries))-n+0.5)/(n+0.5))
		for _, c := range found {
			c.score += c.boost * rarity * float64(c.frequency[term]/(c.frequency[term]+saturation))
		}
	}
	slices.SortStableFunc(found, func(a, b *candidate) int { return cmp.Compare(b.score, a.score) })

	r := results{Total: len(found), Partial: len(found) > 0 && !anyComplete}
	for _, c := range found[:min(len(found), maxHits)] {
		r.Hits = append(r.Hits, hit{
			URL: c.URL, Heading: cmp.Or(c.Heading, c.page.title), Place: web.Join(" › ", c.page.section(), c.page.title),
			Snippet: q.snippet(c.text, c.body),
		})
	}
	return r
}

// match counts the query's terms in a passage. It returns nil if neither the heading nor the text has a required term,
// so that a word in a page's title does not list every passage of that page.
func (x *index) match(q query, e *entry) *candidate {
	inBody, bodyPhrase := q.scan(e.body)
	inHeading, headingPhrase := q.scan(e.heading)
	if (inBody|inHeading)&q.required == 0 {
		return nil
	}
	inTitle, _ := q.scan(e.title)
	c := &candidate{entry: e, complete: q.required&^(inBody|inHeading|inTitle) == 0}
	c.count(q, e.title, titleWeight)
	c.count(q, e.heading, headingWeight)
	c.count(q, e.body, float32(1/(1-lengthBias+lengthBias*float64(len(e.body))/x.meanLength)))

	// The whole query as a phrase doubles the score, which puts the name of a flag or a metric before its scattered parts.
	share := float64(max(bodyPhrase, headingPhrase)) / float64(bits.OnesCount32(uint32(q.all)))
	c.boost = 1 + share*share
	if q.literal != "" && (strings.Contains(e.text, q.literal) || strings.Contains(e.Heading, q.literal)) {
		c.boost *= literalBoost
	}
	return c
}

// count adds the occurrences of the required terms in tokens.
func (c *candidate) count(q query, tokens []token, weight float32) {
	for _, t := range tokens {
		for terms := q.matches[t.word] & q.required; terms != 0; terms &= terms - 1 {
			if term := bits.TrailingZeros32(uint32(terms)); q.exact[t.word]&(1<<term) != 0 {
				c.frequency[term] += weight
			} else {
				c.frequency[term] += weight * prefixWeight
			}
		}
	}
}
