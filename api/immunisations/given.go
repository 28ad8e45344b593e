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
	found := gjson.GetManyBytes(rec.Body, "lotNumber", "vaccineCode.coding", `performer.#(actor.type=="Organization").actor.identifier.value`)
	dose.Lot, dose.Organisation = found[0].Str, strings.TrimSpace(found[2].Str)
	found[1].ForEach(func(_, coding gjson.Result) bool {
		if service.NamesProducts(coding.Get("system").Str) {
			dose.Codes = append(dose.Codes, coding.Get("code").Str)
		}
		return true
	})
	return []service.Given{dose}
}
