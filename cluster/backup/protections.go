package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"

	"vertebra/storage"
	"vertebra/storage/record"
)

// The register of protections is a queue in the control group, in the order of its keys. The [recorder] copies it to
// each destination, and deletes the entries that all of them have in an object before their last. No later object would
// reveal the loss of the last one, so the recorder checks it, and writes it again from the register.

const (
	// maxProtections and maxProtectionBytes limit one object in an archive. maxProtections also limits one deletion.
	maxProtections     = 1000
	maxProtectionBytes = 4 << 20
)

// cursorOf returns the value of record.ErasureDestination.Protections for an archive that has an entry and all earlier
// ones. Cursors sort like the entries.
func cursorOf(entry record.Record) string { return hex.EncodeToString([]byte(entry.Key.Rest)) }

// protectionsAfter yields the entries of the register that follow a cursor.
func protectionsAfter(r record.Reader, cursor string) iter.Seq2[record.Record, error] {
	last, _ := hex.DecodeString(cursor) // cursorOf encoded it
	return r.ScanFrom(record.ProtectionRegister, record.Protections, string(last)+"\x00")
}

// lacksProtection reports whether a destination lacks an entry of the register.
func lacksProtection(r record.Reader, d record.ErasureDestination) (bool, error) {
	for _, err := range protectionsAfter(r, d.Protections) {
		return true, err
	}
	return false, nil
}

// nextProtections returns the content of the object that follows a cursor, and the cursor after it.
func (s *Service) nextProtections(cursor string) (some []record.Protection, next string, err error) {
	err = s.readControl(func(v *storage.View) error {
		size := 0
		for entry, err := range protectionsAfter(v, cursor) {
			if err != nil {
				return err
			}
			var p record.Protection
			if err := json.Unmarshal(entry.Body, &p); err != nil {
				return err
			}
			some = append(some, p)
			next = cursorOf(entry)
			size += len(entry.Body)
			if len(some) == maxProtections || size >= maxProtectionBytes {
				break
			}
		}
		return nil
	})
	return some, next, err
}

// writeProtections writes the protections that an archive lacks, and advances d.Protections.
func (r *recorder) writeProtections(ctx context.Context, at place, d *record.ErasureDestination) error {
	for {
		some, next, err := r.service.nextProtections(d.Protections)
		if err != nil {
			return err
		}
		if len(some) == 0 {
			return nil
		}
		name, err := at.PutProtections(ctx, d.LastObject, some)
		if err != nil {
			return err
		}
		d.EarlierProtections, d.EarlierObject = d.Protections, d.LastObject
		d.Protections, d.LastObject = next, name
	}
}

// trimProtections returns the mutation that deletes some entries of the register that no archive needs.
func trimProtections(r record.Reader, cluster string) (m record.Mutation, _ error) {
	plan, _, err := readRecord[Plan](r, PlanKey())
	if err != nil {
		return m, err
	}
	destinations, _, err := readRecord[[]record.ErasureDestination](r, record.ErasureDestinationsKey())
	if err != nil {
		return m, err
	}
	// The cut of a backup in progress may be hours old when its archive becomes a destination.
	awaitsDestination := plan.Job != nil || !slices.Equal(destinations, withDestinations(destinations, plan, cluster))
	if awaitsDestination {
		return m, nil
	}
	for entry, err := range protectionsAfter(r, "") {
		if err != nil {
			return record.Mutation{}, err
		}
		cursor := cursorOf(entry)
		needsIt := func(d record.ErasureDestination) bool { return d.Forgotten.IsZero() && d.EarlierProtections < cursor }
		if len(m.Writes) == maxProtections || slices.ContainsFunc(destinations, needsIt) {
			break
		}
		m.Writes = append(m.Writes, record.Write{Key: entry.Key})
	}
	return m, nil
}

// trim deletes some entries of the register that no archive needs. An idle cluster makes no request for it.
func (r *recorder) trim(ctx context.Context, cluster string) error {
	var local record.Mutation
	err := r.service.readControl(func(v *storage.View) (err error) {
		local, err = trimProtections(v, cluster)
		return err
	})
	if err != nil {
		return err
	}
	if local.IsZero() {
		return nil
	}
	rule := func(v record.Reader) (record.Mutation, error) { return trimProtections(v, cluster) }
	_, err = r.service.router.Update(ctx, record.ProtectionRegister, record.RequestID{}, rule)
	return err
}
