package demographics

import (
	"iter"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// RestrictionEnd is how a person's restriction ended, as the history of their record shows it.
type RestrictionEnd struct {
	At time.Time
	// Silent: the version that ended it says nothing of confidentiality. Earlier builds took that for unrestricted.
	Silent bool
}

// RestrictionEnded looks for the end of a restriction among the versions of a person's record, newest first. It finds none of
// a person who is restricted now.
func RestrictionEnded(versions iter.Seq2[record.Record, error]) (end RestrictionEnd, ended bool, err error) {
	for rec, err := range versions {
		if err != nil || len(rec.Body) == 0 {
			return end, false, err
		}
		standing, err := people.StandingOf(rec)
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
