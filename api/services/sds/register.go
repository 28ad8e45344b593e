package sds

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Limits of the registry and of one system.
const (
	maxSystems      = 100_000
	maxInteractions = 100
	maxNameBytes    = 200
	maxAddressBytes = 1000
	maxTimeout      = 300
	maxConcurrency  = 1024
)

var (
	systems = txn.Table[directory.System]{ID: record.DirectorySystems, KeepHistory: true}
	counts  = txn.Table[int]{ID: record.DirectoryIndexes}
)

// prepare validates a list of systems, and converts their ODS codes to upper case. If checkAddress is set, it replaces
// the rule that addresses use https.
func prepare(list []directory.System, checkAddress func(*url.URL) error) error {
	seen := map[string]bool{}
	for i := range list {
		s := &list[i]
		s.ODS, s.Manufacturer = strings.ToUpper(s.ODS), strings.ToUpper(s.Manufacturer)
		err := validate(*s, checkAddress)
		if seen[s.ASID] {
			err = errors.New("the asid is listed twice")
		}
		if err != nil {
			return fmt.Errorf("system %.20q: %w", s.ASID, err)
		}
		seen[s.ASID] = true
	}
	return nil
}

func validate(s directory.System, checkAddress func(*url.URL) error) error {
	switch {
	case !directory.IsASID(s.ASID):
		return errors.New("asid must have 12 digits")
	case !directory.IsCode(s.ODS), s.Manufacturer != "" && !directory.IsCode(s.Manufacturer):
		return errors.New("ods, and manufacturer if it is set, must have 3 to 12 letters and digits")
	case !isName(s.PartyKey), !isName(s.Application), !isName(s.FQDN):
		return fmt.Errorf("partyKey, application and fqdn may have up to %d ASCII characters, without spaces", maxNameBytes)
	case s.Timeout < 0 || s.Timeout > maxTimeout:
		return fmt.Errorf("timeout must be from 1 to %d seconds", maxTimeout)
	case s.Concurrency < 0 || s.Concurrency > maxConcurrency:
		return fmt.Errorf("concurrency must be from 1 to %d", maxConcurrency)
	case len(s.Interactions) > maxInteractions:
		return fmt.Errorf("more than %d interactions", maxInteractions)
	}
	for i, in := range s.Interactions {
		if first, _ := s.Interaction(in.ID); in.ID == "" || !isName(in.ID) || first.Address != in.Address {
			return fmt.Errorf("interactions[%d].id is missing, malformed, or repeated with another address", i)
		}
		if err := validateAddress(in.Address, checkAddress); in.Address != "" && err != nil {
			return fmt.Errorf("interactions[%d].address: %w", i, err)
		}
	}
	return nil
}

func isName(text string) bool {
	return len(text) <= maxNameBytes && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}

func validateAddress(address string, checkAddress func(*url.URL) error) error {
	u, ok := directory.ResolveTarget(address, address)
	switch {
	case !ok || !strings.HasPrefix(address, "http") || len(address) > maxAddressBytes || strings.ContainsAny(address, "?# "):
		return errors.New("must be an https URL without a user, query, fragment or dot segment")
	case checkAddress != nil:
		return checkAddress(u)
	case u.Scheme != "https":
		return errors.New("must use https")
	}
	return nil
}

// replace stores a system under an ASID, with its index entries. The zero System removes it.
func replace(tx *txn.Tx, asid string, next directory.System) error {
	countKey := directory.IndexKey("systems")
	old, err := directory.ReadSystem(tx, asid)
	total, _, countErr := counts.Get(tx, countKey)
	switch {
	case err != nil || countErr != nil:
		return cmp.Or(err, countErr)
	case old.ASID == "" && next.ASID == "":
		return &service.NoSuchObjectError{Reason: "there is no system with this ASID"}
	case reflect.DeepEqual(old, next):
		return nil
	case old.ASID == "" && total >= maxSystems:
		return &service.BadOperationError{Reason: fmt.Sprintf("the directory is limited to %d systems", maxSystems)}
	case old.ASID == "":
		counts.Put(tx, countKey, total+1)
	}
	if next.ASID == "" {
		counts.Put(tx, countKey, total-1)
		tx.Delete(directory.SystemKey(asid))
	} else {
		systems.Put(tx, directory.SystemKey(asid), next)
	}
	for _, key := range old.IndexKeys() {
		if !slices.Contains(next.IndexKeys(), key) {
			tx.Delete(key)
		}
	}
	for _, key := range next.IndexKeys() {
		tx.Put(record.Write{Key: key})
	}
	return nil
}

// narrow keeps a point-in-time restore from reviving an identity, interaction or address that was later withdrawn.
func narrow(restored, later directory.System) (directory.System, bool) {
	restored.Interactions = service.Intersect(restored.Interactions, later.Interactions)
	return restored, restored.ODS == later.ODS && restored.FQDN == later.FQDN && restored.Application == later.Application
}
