package newborn

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carriedIdentity returns the identity of a screening's copy under a new NHS number. A publisher that knows that number
// can correct the copy, but the stored value does not match the original's.
func carriedIdentity(identity string, under record.Subject) string {
	sum := sha256.Sum256([]byte(identity + "/" + string(under)))
	return hex.EncodeToString(sum[:16])
}

// carryScreenings copies the screenings that have results.
func carryScreenings(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), screenings.ID, to,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			if rec.Key.Rest == "" {
				return nil, nil
			}
			s, err := screenings.Value(rec)
			if err != nil || len(s.Results) == 0 {
				return nil, err
			}
			name := c.Hash("screening", string(from)+"/"+rec.Key.Rest)
			key := screenings.Key(to, hex.EncodeToString(name[:16]))
			for i, body := range s.Results {
				result, err := rest.Decode(body)
				if err != nil {
					return nil, err
				}
				c.Rewrite(schema.R4, result)
				result.Set("id", fhir.NewString(resultID(key, i)))
				s.Results[i] = result.JSON()
			}
			s.MaxResults = len(s.Results)
			if s.Identity != "" {
				s.Identity = carriedIdentity(s.Identity, to)
			}
			return func(tx *txn.Tx) error {
				if tx.Version(key) == 0 {
					tx.Put(record.Write{Key: screenings.Key(to, "")})
					screenings.Put(tx, key, s)
				}
				return nil
			}, nil
		})
}

// releaseScreenings puts approved values into the results of a child's screenings.
func releaseScreenings(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, screenings.ID, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		if rec.Key.Rest == "" {
			return nil, nil
		}
		key := screenings.Key(under, strings.Clone(rec.Key.Rest))
		return func(tx *txn.Tx) error {
			s, _, err := screenings.Get(tx, key)
			changed := false
			for i, body := range s.Results {
				result, err := rest.Decode(body)
				if err != nil {
					return err
				}
				if approved.Apply(result) {
					s.Results[i], changed = result.JSON(), true
				}
			}
			if changed {
				screenings.Put(tx, key, s)
			}
			return err
		}, nil
	})
}
