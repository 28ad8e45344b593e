package events

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"vertebra/storage/record"
)

// compiled is a subscription with its parsed criteria.
type compiled struct {
	Subscription
	criteria Criteria // Messages
	filter   Filter   // Signals, Hooks
	// keys lists its entries in the index.
	keys []indexKey
}

// indexKey is an event type with the value of one rule or attribute. Few subscriptions share a key.
type indexKey struct{ event, by, value string }

// Index mirrors the control group's subscriptions for matching. It is safe for concurrent use.
type Index struct {
	mu    sync.RWMutex
	byID  map[string]*compiled
	byKey map[indexKey][]*compiled // sorted by ID
	// uses counts the subscriptions by event type, and then by rule or attribute.
	uses map[string]map[string]int
}

// NewIndex returns an empty index.
func NewIndex() *Index {
	x := &Index{}
	x.Reset()
	return x
}

// Reset empties the index.
func (x *Index) Reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.byID, x.byKey, x.uses = map[string]*compiled{}, map[indexKey][]*compiled{}, map[string]map[string]int{}
}

// Put applies a write to the table. A nil or corrupt body removes the subscription.
func (x *Index) Put(key record.Key, body []byte) {
	if key.Table != record.Subscriptions || key.Subject != RegistrySubject {
		return
	}
	c, ok := (*compiled)(nil), false
	if s, err := subscriptionTable.Value(record.Record{Key: key, Body: body}); err == nil {
		c, ok = compile(s)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.drop(key.Rest)
	if ok {
		x.byID[c.ID] = c
		for _, key := range c.keys {
			at, _ := slices.BinarySearchFunc(x.byKey[key], c.ID, func(o *compiled, id string) int { return strings.Compare(o.ID, id) })
			x.byKey[key] = slices.Insert(x.byKey[key], at, c)
			x.count(key, 1)
		}
	}
}

// compile parses a subscription's criteria, and reports whether they are valid.
func compile(s Subscription) (c *compiled, ok bool) {
	s.Resource = nil // matching does not need it
	c = &compiled{Subscription: s}
	if s.Service == Messages {
		criteria, err := ParseCriteria(s.Criteria)
		c.criteria = criteria
		for _, event := range criteria.Events {
			family, _ := familyOf(event)
			if key := (indexKey{messageEvent(family), string(criteria.Rule), criteria.Organisation}); !slices.Contains(c.keys, key) {
				c.keys = append(c.keys, key)
			}
		}
		return c, err == nil
	}
	filter, err := ParseFilter(s.Criteria)
	if err != nil {
		return c, false
	}
	c.filter = filter
	key := indexKey{event: c.filter.Type}
	if name := filter.list(); name != "" {
		key.by, key.value = byList, listID(s.application(), name)
	} else if len(c.filter.Terms) > 0 {
		best := slices.MaxFunc(c.filter.Terms, func(a, b Term) int { return a.selectivity() - b.selectivity() })
		key.by, key.value = attributePrefix+best.Attribute, best.Value
	}
	c.keys = []indexKey{key}
	return c, true
}

// attributePrefix distinguishes attributes from rules in an indexKey.
const attributePrefix = "attribute:"

func (x *Index) drop(id string) {
	c, ok := x.byID[id]
	if !ok {
		return
	}
	delete(x.byID, id)
	for _, key := range c.keys {
		x.count(key, -1)
		if x.byKey[key] = slices.DeleteFunc(x.byKey[key], func(o *compiled) bool { return o == c }); len(x.byKey[key]) == 0 {
			delete(x.byKey, key)
		}
	}
}

// count updates x.uses.
func (x *Index) count(key indexKey, by int) {
	uses := x.uses[key.event]
	if uses == nil {
		uses = map[string]int{}
		x.uses[key.event] = uses
	}
	if uses[key.by] += by; uses[key.by] == 0 {
		delete(uses, key.by)
	}
	if len(uses) == 0 {
		delete(x.uses, key.event)
	}
}

// wanted reports whether an event type has any subscription.
func (x *Index) wanted(event string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.uses[event]) > 0
}

// hasLists reports whether an event type has any subscription with a condition on a list.
func (x *Index) hasLists(event string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.uses[event][byList] > 0
}

// candidates yields the subscriptions that may match an event, in the same order on every node. values returns the
// event's values for a rule or attribute.
func (x *Index) candidates(event string, values func(by string) []string) iter.Seq[*compiled] {
	return func(yield func(*compiled) bool) {
		x.mu.RLock()
		defer x.mu.RUnlock()
		for _, by := range slices.Sorted(maps.Keys(x.uses[event])) {
			for _, value := range values(by) {
				for _, c := range x.byKey[indexKey{event, by, value}] {
					if !yield(c) {
						return
					}
				}
			}
		}
	}
}

// Get returns a subscription of the index, without its Resource.
func (x *Index) Get(id string) (Subscription, bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	c, ok := x.byID[id]
	if !ok {
		return Subscription{}, false
	}
	return c.Subscription, true
}

// Len returns the number of subscriptions.
func (x *Index) Len() int {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.byID)
}
