package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Ancestor is a cluster that this one descends from by restores or recoveries.
type Ancestor struct {
	Cluster uint64 `json:"cluster,string"`
	// Forked is when its successor was created. It is zero if the release that did so kept no record.
	Forked time.Time `json:"forked"`
}

// ancestorsKey names the list of ancestors, the nearest first. Unlike the barred list it is never gossiped, so a trial
// restore cannot affect the cluster that it was copied from.
func ancestorsKey() record.Key { return controlKey("ancestors") }

// maxAncestors bounds the list.
const maxAncestors = 64

// addAncestor records that the cluster with the hexadecimal id former is succeeded by next at the given time. It does
// nothing if there was no id, or if an interrupted attempt has changed the id already.
func addAncestor(m *record.Mutation, v record.Reader, former []byte, next uint64, at time.Time) error {
	if len(former) == 0 {
		return nil
	}
	id, err := strconv.ParseUint(string(former), 16, 64)
	if err != nil || id == next {
		return err
	}
	return changeRecord(m, v, ancestorsKey(), func(old []byte) ([]byte, error) {
		var all []Ancestor
		if old != nil {
			if err := json.Unmarshal(old, &all); err != nil {
				return nil, err
			}
		}
		all = slices.Insert(all, 0, Ancestor{id, at})
		return json.Marshal(all[:min(len(all), maxAncestors)])
	})
}

// Ancestors returns the ancestors that a view of the control group records, the nearest first. They are followed by
// the barred names, which are the only trace that earlier releases kept of a recovery.
func Ancestors(v *storage.View) (all []Ancestor, err error) {
	read := func(key record.Key, into any) error {
		stored, found, err := v.Get(key)
		if err != nil || !found {
			return err
		}
		return json.Unmarshal(stored.Body, into)
	}
	var barred []uint64
	err = errors.Join(read(ancestorsKey(), &all), read(barredKey(), &barred))
	for _, name := range barred {
		all = append(all, Ancestor{Cluster: name})
	}
	return all, err
}

// secondClusterProblems returns a risk for each node that gossips with another cluster's ID.
func secondClusterProblems(foreign []membership.Member) (risks []placement.Problem) {
	for _, m := range foreign {
		risks = append(risks, secondCluster(m, fmt.Sprintf(
			// Do not advise emptying a data directory: on the wrong node, that would lose all data.
			"%s (%s) gossips here from %s and is not of this cluster: it runs a second cluster, %x, with different data; "+
				"keep clients away from whichever cluster was formed by mistake",
			m.ID, m.DataCentre, m.Address, m.Cluster)))
	}
	return risks
}

func secondCluster(m membership.Member, text string) placement.Problem {
	return placement.Problem{Severity: placement.Risk, Kind: placement.KindSecondCluster, Node: m.ID, Text: text}
}

// ancestorNodes returns a risk for each foreign node that belongs to an ancestor, and the remaining foreign nodes.
func ancestorNodes(foreign []membership.Member, of []Ancestor) (risks []placement.Problem, rest []membership.Member) {
	for _, m := range foreign {
		if !slices.ContainsFunc(of, func(a Ancestor) bool { return a.Cluster == m.Cluster }) {
			rest = append(rest, m)
			continue
		}
		risks = append(risks, secondCluster(m, fmt.Sprintf(
			"%s (%s) at %s still runs cluster %x, from which this one was restored, and may accept writes that this "+
				"cluster never receives: stop and disable it, unless this cluster is only a trial",
			m.ID, m.DataCentre, m.Address, m.Cluster)))
	}
	return risks, rest
}
