package recall

import (
	"bytes"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// activityType returns the resource type of a submitted record.
func activityType(rec record.Record) string {
	resourceType, _, _ := bytes.Cut(rec.Attributes, []byte{0})
	return string(resourceType)
}

// activityDoses returns the products that a submitted activity used: those of usedCode, and each contained Medication or
// Device with its lot.
//
// It returns the activity's own code only if that is a dm+d product. The permission to recall a product does not allow
// listing people by operation.
func activityDoses(rec record.Record) (all []service.Administration) {
	_, organisation, _ := strings.Cut(string(rec.Attributes), "\x00")
	resource := gjson.Parse(string(rec.Body))
	switch resource.Get("status").Str {
	case "not-done", "preparation", "planned", "cancelled", "entered-in-error":
		return nil
	}
	activity := service.Administration{Codes: service.ProductCodes(resource.Get("usedCode")), Organisation: organisation}
	for _, code := range service.ProductCodes(resource.Get("code")) {
		if isDrugExtensionCode(strings.TrimSpace(code)) {
			activity.Codes = append(activity.Codes, code)
		}
	}
	if activity.When = resource.Get("performedDateTime").Str; activity.When == "" {
		period := resource.Get("performedPeriod")
		if !period.Exists() {
			period = resource.Get("period")
		}
		activity.Period.Start, activity.Period.End = period.Get("start").Str, period.Get("end").Str
	}
	for _, product := range resource.Get("contained").Array() {
		var lot gjson.Result
		var codes []string
		switch product.Get("resourceType").Str {
		case "Medication":
			lot = product.Get("batch.lotNumber")
			codes = slices.Concat(service.ProductCodes(product.Get("code")),
				service.ProductCodes(product.Get("ingredient.#.itemCodeableConcept")))
		case "Device":
			lot, codes = product.Get("lotNumber"), service.ProductCodes(product.Get("type"))
		default:
			continue
		}
		used := activity
		used.Codes = append(codes, activity.Codes...)
		for _, used.Lot = range storedLots(lot) {
			all = append(all, used)
		}
	}
	if all == nil {
		return []service.Administration{activity}
	}
	return all
}

// isDrugExtensionCode reports whether a SNOMED CT identifier is a concept of the UK drug extension, which holds dm+d.
// Such an identifier ends with the namespace 1000001, the partition 10 and a check digit.
func isDrugExtensionCode(code string) bool {
	return isCode(code) && strings.HasSuffix(code[:len(code)-1], "100000110")
}

// storedLots returns the readings of a lotNumber, at least one. Earlier releases stored submissions without checking
// their types, so it may be a list or a JSON number. The number 448812.0 may stand for the lot 448812 or 448812.0.
func storedLots(lotNumber gjson.Result) (lots []string) {
	for _, lot := range lotNumber.Array() {
		if lot.Type == gjson.Number && lot.Raw != lot.String() {
			lots = append(lots, lot.Raw)
		}
		lots = append(lots, lot.String())
	}
	if lots == nil {
		return []string{""}
	}
	return lots
}
