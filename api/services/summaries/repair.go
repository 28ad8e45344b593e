package summaries

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxReplayed limits the versions of a summary that Repair reads.
const maxReplayed = 100

// repairBackfill returns Repair for a state that can have had more than one summary.
func repairBackfill(state record.Record) (record.Subject, txn.Func) {
	if state.Version < 2 {
		return "", nil
	}
	return state.Key.Subject, Repair
}

// Repair corrects the current summary of the transaction's NHS number, if an earlier release let a late summary displace
// a newer one. It replays the summaries in their order of arrival, and writes nothing if that ends in the current one.
func Repair(tx *txn.Tx) error {
	n := fhir.Number(tx.Subject())
	s, _, err := states.Get(tx, stateKey(n))
	if err != nil || s.Current == "" {
		return err
	}
	versions, err := versionsToReplay(tx, n)
	if err != nil || len(versions) < 2 {
		return err
	}
	var current lineage
	var body []byte
	for _, version := range slices.Backward(versions) {
		if version.id != current.id && !version.displaces(current) {
			continue
		}
		// The event has the time of arrival. A version is later if it has repaired or corrected the summary.
		event, err := latestOf(tx.Untracked(), n, state{Current: version.id})
		if err != nil {
			return err
		}
		current, body = version.arrivedAt(event.at), version.body
	}
	if current.id == versions[0].id {
		return nil
	}
	s.Current = current.id
	s.Patient = gjson.GetBytes(body, `entry.#(resource.resourceType=="Patient").resource.id`).Str
	states.Put(tx, stateKey(n), s)
	tx.Put(record.Write{Key: summaryKey(n), KeepHistory: true, Body: body})
	return nil
}

// summaryVersion is a summary that is or was the current one.
type summaryVersion struct {
	lineage
	body []byte
}

// versionsToReplay returns the versions of a number's summary, newest first. It stops at one that was written after all
// earlier ones had arrived, because that displaces any of them. Usually that is the first.
func versionsToReplay(tx *txn.Tx, n fhir.Number) (versions []summaryVersion, err error) {
	for rec, err := range tx.History(summaryKey(n)) {
		if err != nil {
			return nil, err
		}
		if rec.Version == 0 || len(versions) == maxReplayed || len(versions) > 0 && versions[len(versions)-1].made >= rec.Time {
			break
		}
		versions = append(versions, summaryVersion{lineageOf(rec.Body), rec.Body})
	}
	return versions, nil
}
