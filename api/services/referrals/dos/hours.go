package dos

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
)

const day = 24 * time.Hour

// hours says when a service is open. The zero value is never open.
type hours struct {
	sessions []session
	closures []closure
}

// session is one entry of availableTime.
type session struct {
	// days says on which days, by time.Weekday, the session starts.
	days [7]bool
	// start and end are clock times since the midnight at which that day began. end is exclusive, and may exceed a day.
	start, end time.Duration
}

// closure is a period of notAvailable. It includes both bounds, and the zero Span is no bound.
type closure struct{ start, end calendar.Span }

// moment is an instant together with its British clock time.
type moment struct {
	instant       time.Time
	weekday       time.Weekday
	sinceMidnight time.Duration
}

func momentOf(t time.Time) moment {
	return moment{t, calendar.DayOf(t).Weekday(), calendar.Clock(t)}
}

// hoursOf skips the sessions that it cannot read. After such a closure it returns no hours, because the service might
// be closed at any time.
func hoursOf(resource *fhir.Value) (h hours) {
	for _, available := range items(resource.Get("availableTime")) {
		if s, ok := parseSession(available); ok {
			h.sessions = append(h.sessions, s)
		}
	}
	for _, unavailable := range items(resource.Get("notAvailable")) {
		during := unavailable.Get("during")
		start, startOK := parseBound(during.Get("start"))
		end, endOK := parseBound(during.Get("end"))
		switch {
		case !startOK || !endOK || during != nil && during.Kind != fhir.KindObject && !isAbsent(during):
			return hours{}
		case start.Precision != 0 || end.Precision != 0:
			h.closures = append(h.closures, closure{start, end})
		}
	}
	return h
}

func parseBound(v *fhir.Value) (calendar.Span, bool) {
	if isAbsent(v) {
		return calendar.Span{}, true
	}
	return calendar.Parse(v.Str())
}

func parseSession(v *fhir.Value) (s session, ok bool) {
	named := items(v.Get("daysOfWeek"))
	for i := range s.days {
		s.days[i] = len(named) == 0 || slices.ContainsFunc(named, func(name *fhir.Value) bool {
			return strings.EqualFold(name.Str(), time.Weekday(i).String()[:3])
		})
	}
	if isTrue(v.Get("allDay")) {
		s.end = day
		return s, true
	}
	start, startOK := parseClock(v.Get("availableStartTime").Str())
	end, endOK := parseClock(v.Get("availableEndTime").Str())
	switch {
	case end >= day-time.Minute:
		end = day
	case end <= start:
		end += day
	}
	s.start, s.end = start, end
	return s, startOK && endOK
}

// parseClock parses a time of day up to 24:00, with optional seconds.
func parseClock(text string) (time.Duration, bool) {
	if strings.Count(text, ":") == 1 {
		text += ":00"
	}
	if text == "24:00:00" {
		return day, true
	}
	t, err := time.Parse(time.TimeOnly, text)
	midnight, _ := time.Parse(time.TimeOnly, "00:00:00")
	return t.Sub(midnight), err == nil
}

func (h hours) openAt(m moment) bool {
	return slices.ContainsFunc(h.sessions, m.inSession) && !slices.ContainsFunc(h.closures, m.inClosure)
}

func (m moment) inSession(s session) bool {
	yesterday := (m.weekday + 6) % 7
	return s.days[m.weekday] && s.start <= m.sinceMidnight && m.sinceMidnight < s.end ||
		s.days[yesterday] && m.sinceMidnight+day < s.end
}

func (m moment) inClosure(c closure) bool {
	started := c.start.Precision == 0 || !m.instant.Before(c.start.Start)
	return started && (c.end.Precision == 0 || m.instant.Before(c.end.End))
}
