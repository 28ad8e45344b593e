package immunisations

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/service"
	"vertebra/storage/record"
)

// Given is the service.Giving of vaccinations. A deleted one was not given.
func Given(rec record.Record) []service.Given {
	s, err := decode(rec)
	if err != nil || s.deleted {
		return nil
	}
	dose := service.Given{When: s.occurrence}
	gjson.ParseBytes(rec.Body).ForEach(func(member, value gjson.Result) bool {
		switch member.Str {
		case "lotNumber":
			dose.Lot = value.Str
		case "performer":
			dose.Organisation = strings.TrimSpace(value.Get(`#(actor.type=="Organization").actor.identifier.value`).Str)
		case "vaccineCode":
			for _, coding := range value.Get("coding").Array() {
				if service.NamesProducts(coding.Get("system").Str) {
					dose.Codes = append(dose.Codes, coding.Get("code").Str)
				}
			}
		}
		return true
	})
	return []service.Given{dose}
}
