package immunisations

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Administrations returns the dose that a vaccination records, or nothing if the vaccination is deleted.
func Administrations(rec record.Record) []service.Administration {
	s, err := decode(rec)
	if err != nil || s.deleted || isPlaceholder(rec.Key.Subject) { // a recall lists NHS numbers
		return nil
	}
	dose := service.Administration{When: s.occurrence, Unconfirmed: s.withheld}
	gjson.ParseBytes(rec.Body).ForEach(func(member, value gjson.Result) bool {
		switch member.Str {
		case "lotNumber":
			dose.Lot = value.String()
		case "performer":
			dose.Organisation = strings.TrimSpace(value.Get(`#(actor.type=="Organization").actor.identifier.value`).Str)
		case "vaccineCode":
			dose.Codes = service.ProductCodes(value)
		}
		return true
	})
	return []service.Administration{dose}
}
