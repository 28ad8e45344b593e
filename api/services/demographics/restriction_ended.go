package demographics

import (
	"iter"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// RestrictionEnd describes the update that ended a patient's restriction.
type RestrictionEnd struct {
	At time.Time
	// Silent means that the update specified no confidentiality, which earlier releases treated as unrestricted.
	Silent bool
}

// RestrictionEnded searches the versions of a Patient, newest first, for the end of a restriction. It reports false if
// the patient is currently restricted.
func RestrictionEnded(versions iter.Seq2[record.Record, error]) (end RestrictionEnd, ended bool, err error) {
	for rec, err := range versions {
		if err != nil || len(rec.Body) == 0 {
			return end, false, err
		}
		standing, err := people.AccessStatusOf(rec)
		if err != nil {
			return end, false, err
		}
		if standing.Security != people.Unrestricted {
			return end, !end.At.IsZero(), nil
		}
		end = RestrictionEnd{At: time.UnixMicro(rec.Time).UTC(), Silent: gjson.GetBytes(rec.Body, "meta.security.0.code").Str == ""}
	}
	return end, false, nil
}
