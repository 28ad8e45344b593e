package sandbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

// decode parses JSON, rejecting duplicate and unknown fields. field is the prefix for paths in errors.
func decode(field string, body []byte, value any) error {
	if _, err := fhir.ParseJSON(body); err != nil {
		return fieldError(field, err.Error())
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(value)
	var kind *json.UnmarshalTypeError
	var own *service.SeedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &own):
		return own
	case errors.As(err, &kind):
		return fieldError(join(field, kind.Field), "cannot be a "+kind.Value)
	}
	return fieldError(field, strings.TrimPrefix(err.Error(), "json: "))
}

func join(field, rest string) string {
	if field == "" || rest == "" {
		return field + rest
	}
	return field + "." + rest
}

// Duration is an ISO 8601 duration in weeks, days, hours, minutes and seconds. Years and months are rejected, because
// their length varies.
type Duration time.Duration

// maxAdvance limits a single advance of the clock.
const maxAdvance = 100 * 365 * 24 * time.Hour

// UnmarshalJSON implements json.Unmarshaler.
func (d *Duration) UnmarshalJSON(b []byte) error {
	text, err := strconv.Unquote(string(b))
	if err != nil {
		return fieldError("", "a duration is a text such as PT72H")
	}
	parsed, err := parseDuration(text)
	*d = Duration(parsed)
	return err
}

// parseDuration reads P1W, P3DT4H or PT0.5S. The pattern is compiled at each call:
// a clock is moved a few times a minute at most.
func parseDuration(text string) (time.Duration, error) {
	form := regexp.MustCompile(`^P(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9}(?:\.\d{1,9})?)S)?)?$`)
	parts := form.FindStringSubmatch(text)
	malformed := fieldError("", fmt.Sprintf(
		"%.40q is not an ISO 8601 duration in weeks, days, hours, minutes or seconds, such as P180D or PT72H", text))
	if parts == nil || strings.HasSuffix(text, "T") || text == "P" {
		return 0, malformed
	}
	units := [...]time.Duration{7 * 24 * time.Hour, 24 * time.Hour, time.Hour, time.Minute, time.Second}
	total := 0.0
	for i, unit := range units {
		if parts[i+1] == "" {
			continue
		}
		n, err := strconv.ParseFloat(parts[i+1], 64)
		if err != nil {
			return 0, malformed
		}
		total += n * float64(unit)
	}
	if total > float64(maxAdvance) {
		return 0, fieldError("", "a duration of over a hundred years")
	}
	return time.Duration(total), nil
}
