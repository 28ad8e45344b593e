package immunisations

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// Given returns the dose that a vaccination records, or nothing if the vaccination is deleted.
func Given(rec record.Record) []service.Given {
	s, err := decode(rec)
	if err != nil || s.deleted || isPlaceholder(rec.Key.Subject) { // a recall lists NHS numbers
		return nil
	}
	dose := service.Given{When: s.occurrence}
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
	return []service.Given{dose}
}
