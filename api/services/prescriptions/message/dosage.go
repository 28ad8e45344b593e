package message

import (
	"maps"
	"math"
	"regexp"
	"strconv"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/visibility"
)

var (
	// codedDosage keeps only the numbers, dates and public codes of a Dosage.
	codedDosage = dosage(visibility.Concept, visibility.Quantity, nil)
	// fullDosage also keeps its texts. It drops extensions, which may refer to other parts of the message.
	fullDosage = dosage(visibility.ConceptWithText, visibility.QuantityWithText,
		visibility.Elements{"text": visibility.Text, "patientInstruction": visibility.Text})

	timeOfDay = regexp.MustCompile(`^([01]\d|2[0-3]):[0-5]\d:[0-5]\d$`)
)

// dosage returns the projection of a Dosage, given those of its data types. A condition or an instruction of which
// nothing is kept is masked, because dropping it would change the meaning of the rest.
func dosage(concept, quantity visibility.Keep, texts visibility.Elements) visibility.Keep {
	number, unit := visibility.Number, visibility.OneOf("s", "min", "h", "d", "wk", "mo", "a")
	interval := visibility.Object(visibility.Elements{"low": quantity, "high": quantity})
	ratio := visibility.Object(visibility.Elements{"numerator": quantity, "denominator": quantity},
		"numerator", "denominator")
	repeat := visibility.Object(visibility.Elements{
		"boundsDuration": visibility.OrMask(visibility.Duration), "boundsRange": interval, "boundsPeriod": visibility.Period,
		"count": number, "countMax": number, "duration": number, "durationMax": number, "durationUnit": unit,
		"frequency": number, "frequencyMax": number, "period": number, "periodMax": number, "periodUnit": unit,
		"dayOfWeek": visibility.Each(visibility.OneOf("mon", "tue", "wed", "thu", "fri", "sat", "sun")),
		"timeOfDay": visibility.Each(visibility.StringIf(timeOfDay.MatchString)),
		"when": visibility.Each(visibility.OneOf("MORN", "MORN.early", "MORN.late", "NOON", "AFT", "AFT.early", "AFT.late",
			"EVE", "EVE.early", "EVE.late", "NIGHT", "PHS", "HS", "WAKE", "C", "CM", "CD", "CV", "AC", "ACM", "ACD", "ACV",
			"PC", "PCM", "PCD", "PCV")),
		"offset": number,
	})
	elements := visibility.Elements{
		"sequence": number, "additionalInstruction": visibility.Each(visibility.OrMask(concept)),
		"timing": visibility.Object(visibility.Elements{
			"event": visibility.Each(visibility.DateTime), "repeat": repeat, "code": concept,
		}),
		"asNeededBoolean": visibility.Boolean, "asNeededCodeableConcept": visibility.OrMask(concept),
		"site": concept, "route": concept, "method": concept,
		"doseAndRate": visibility.Object(visibility.Elements{
			"type": concept, "doseRange": interval, "doseQuantity": quantity,
			"rateRatio": ratio, "rateRange": interval, "rateQuantity": quantity,
		}),
		"maxDosePerPeriod": ratio, "maxDosePerAdministration": quantity, "maxDosePerLifetime": quantity,
	}
	maps.Copy(elements, texts)
	return visibility.Object(elements)
}

// orderedSupply returns the projection of a dispenseRequest. It has the amount, and not the pharmacy.
func orderedSupply(quantity visibility.Keep) visibility.Keep {
	return visibility.Object(visibility.Elements{"quantity": quantity, "expectedSupplyDuration": visibility.Duration})
}

var (
	fullSupply = orderedSupply(visibility.QuantityWithText)
	// noteTexts keeps the words of annotations, without their authors.
	noteTexts = visibility.Object(visibility.Elements{"text": visibility.Text})
)

// project applies keep to a parsed value, which may be nil.
func project(keep visibility.Keep, v *fhir.Value) *fhir.Value {
	if v == nil {
		return nil
	}
	return keep(gjson.ParseBytes(v.JSON()))
}

// totalQuantity adds up the quantities of packs. It returns nil if one has no quantity, or if their units differ.
func totalQuantity(all []pack) *fhir.Value {
	var total *fhir.Value
	sum := 0.0
	for _, p := range all {
		quantity := project(visibility.QuantityWithText, p.quantity)
		if quantity.Get("value") == nil {
			return nil
		}
		value, err := strconv.ParseFloat(quantity.Get("value").Text, 64)
		if err != nil || total != nil && !sameUnit(total, quantity) {
			return nil
		}
		total, sum = quantity, sum+value
	}
	if math.IsInf(sum, 0) {
		return nil
	}
	if len(all) > 1 {
		total.Get("value").Text = strconv.FormatFloat(sum, 'g', 12, 64) // 12 digits hide the binary rounding error
	}
	return total
}

// sameUnit compares the units of two quantities, by name if they have no code.
func sameUnit(a, b *fhir.Value) bool {
	same := func(name string) bool { return a.Get(name).Str() == b.Get(name).Str() }
	return same("system") && same("code") && (a.Get("code") != nil || same("unit"))
}
