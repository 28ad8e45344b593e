package console

import (
	"cmp"
	"fmt"
	"slices"

	"vertebra/cluster/placement"
)

// maxColumns is how many columns of data shards fit across a page. More shards share columns.
const maxColumns = 24

// shardMap has shards across, in the order of their slots, and nodes down by data centre.
type shardMap struct {
	Columns []column
	Centres []centre
	// Grouped is set if a column represents several shards. Span is the table's width in cells.
	Grouped bool
	Span    int
}

// column is one shard, or several neighbours.
type column struct {
	Name, Slots string
	// Span is its width in cells: shards with more slots are wider.
	Span   int
	shards []placement.ShardStatus
}

type centre struct {
	Name string
	// Leaders is the number of shards that its nodes lead.
	Leaders int
	Nodes   []mapRow
}

type mapRow struct {
	ID    string
	Cells []cell
}

// cell shows a node's role in a column's shards, as a symbol and as text for screen readers.
type cell struct {
	Class, Sign, Words string
	Span               int
}

func mapOf(s placement.Status) (m shardMap) {
	var data []placement.ShardStatus
	narrowest := 1 << 16
	for _, shard := range s.Shards {
		if shard.ID == 0 {
			m.Columns = append(m.Columns, column{"C", "the control group", 1, []placement.ShardStatus{shard}})
			continue
		}
		data, narrowest = append(data, shard), min(narrowest, int(shard.High-shard.Low)+1)
	}
	slices.SortFunc(data, func(a, b placement.ShardStatus) int { return cmp.Compare(a.Low, b.Low) })
	m.Grouped = len(data) > maxColumns
	for group := range slices.Chunk(data, max((len(data)+maxColumns-1)/maxColumns, 1)) {
		first, last := group[0], group[len(group)-1]
		c := column{Name: fmt.Sprint(first.ID), Slots: fmt.Sprintf("slots %d to %d", first.Low, last.High), Span: 1, shards: group}
		if m.Grouped {
			c.Name += "+"
		} else {
			c.Span = min((int(first.High-first.Low)+1+narrowest/2)/narrowest, 4)
		}
		m.Columns = append(m.Columns, c)
	}
	m.Span = 1
	for _, c := range m.Columns {
		m.Span += c.Span
	}
	nodes := s.Members()
	slices.SortStableFunc(nodes, func(a, b placement.NodeStatus) int { return cmp.Compare(a.DataCentre, b.DataCentre) })
	for i, n := range nodes {
		if i == 0 || n.DataCentre != nodes[i-1].DataCentre {
			m.Centres = append(m.Centres, centre{Name: n.DataCentre})
		}
		row := mapRow{ID: n.ID}
		for _, c := range m.Columns {
			row.Cells = append(row.Cells, c.cell(n.ID, s.Moves))
		}
		last := &m.Centres[len(m.Centres)-1]
		last.Leaders += n.Leads
		last.Nodes = append(last.Nodes, row)
	}
	return m
}

// cell returns the node's most significant state among the column's shards.
func (c column) cell(node string, moves []placement.MoveStatus) cell {
	kinds := []cell{
		{"", "", "none", c.Span}, {"v", "○", "non-voting follower", c.Span}, {"v", "●", "follower", c.Span}, {"l", "L", "leader", c.Span},
		{"m", "−", "being removed", c.Span}, {"m", "+", "being added", c.Span}, {"x", "×", "unreachable", c.Span},
	}
	const learns, votes, leads, leaves, arrives, silent = 1, 2, 3, 4, 5, 6
	kind := 0
	for _, shard := range c.shards {
		for _, r := range shard.Replicas {
			switch {
			case r.Node != node:
			case !r.Up:
				kind = silent
			case shard.Leader == node:
				kind = max(kind, leads)
			case r.Role == placement.Voter:
				kind = max(kind, votes)
			default:
				kind = max(kind, learns)
			}
		}
		for _, m := range moves {
			switch {
			case m.Shard == shard.ID && m.Add.Node == node:
				kind = max(kind, arrives)
			case m.Shard == shard.ID && m.Remove.Node == node:
				kind = max(kind, leaves)
			}
		}
	}
	return kinds[kind]
}
