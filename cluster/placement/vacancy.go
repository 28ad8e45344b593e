package placement

import (
	"cmp"
	"slices"
)

// Vacancy records that a shard is short of a node's vote. A move removes a dead voter before it promotes the successor.
// If the move is abandoned in between, nothing else in the placement shows whose vote is missing.
type Vacancy struct {
	Shard ShardID `json:"shard"`
	Node  string  `json:"node"`
}

// WithVacancies returns p with a vacancy for each of the earlier moves that has ended halfway, and without the
// vacancies that have been filled.
func (p Placement) WithVacancies(earlier []Move, settings Settings) (_ Placement, changed bool) {
	vacancies := slices.Clone(p.Vacancies)
	for _, m := range earlier {
		pending, moving := p.MoveOf(m.Shard)
		if m.As != Voter || m.Remove == (Server{}) || moving && pending.ID == m.ID {
			continue
		}
		v := Vacancy{m.Shard, m.Remove.Node}
		if !slices.Contains(p.Replicas, Replica{m.Shard, m.Add, Voter}) && !slices.Contains(vacancies, v) {
			vacancies = append(vacancies, v)
		}
	}
	vacancies = slices.DeleteFunc(vacancies, func(v Vacancy) bool { return p.isFilled(v, settings) })
	if slices.Equal(vacancies, p.Vacancies) {
		return p, false
	}
	p.Vacancies = vacancies
	return p, true
}

// isFilled reports whether the node votes in the shard, or the shard needs no further voter.
func (p Placement) isFilled(v Vacancy, settings Settings) bool {
	s, known := p.Shard(v.Shard)
	voters := slices.DeleteFunc(p.ReplicasOf(v.Shard), func(r Replica) bool { return r.Role != Voter })
	return !known || len(voters) >= cmp.Or(s.Voters, settings.Replicas()) ||
		slices.ContainsFunc(voters, func(r Replica) bool { return r.Server.Node == v.Node })
}
