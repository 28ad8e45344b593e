package rules

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

// ownCalendar matches the calls, besides AddDate, that derive a day in whatever zone an instant happens to have.
var ownCalendar = regexp.MustCompile(`(` +
	`\.(YearDay|ISOWeek|LoadLocation)\([^()]*\)` +
	`|\.Format\((time\.DateOnly|"2006-01-02")\)` +
	`|\.Truncate\((day|24 \* time\.Hour)\)` +
	`|(\b[nN]ow(\(\))?|\.UTC\(\)|\.Local\(\))\.(Date|Year|Month|Day|Weekday)\(\)` +
	`)$`)

// calendarMethods has the methods that can derive a day. Printing every other call would take seconds.
var calendarMethods = []string{
	"AddDate", "YearDay", "ISOWeek", "LoadLocation", "Format", "Truncate", "Date", "Year", "Month", "Day", "Weekday",
}

// calendarRule makes services and patients' pages take days, ages and deadlines from api/fhir/calendar. Instants are in
// UTC, whose day is the wrong one for an hour of every summer night.
func calendarRule(t *tree) (violations []string) {
	exempt := []string{
		"api/framework/tabular/dates.go",         // formats dates that never were instants
		"api/services/prescriptions/validity.go", // reads the dates that are stored as times in UTC
		"api/services/submissions/unmatched.go",  // schedules background work
	}
	for _, s := range t.code() {
		if !within(s.dir, "api/services", "api/framework", "api/web") || within(s.dir, "api/web/console") ||
			slices.Contains(exempt, s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !slices.Contains(calendarMethods, method.Sel.Name) {
				return true
			}
			if method.Sel.Name == "AddDate" || ownCalendar.MatchString(types.ExprString(call)) {
				violations = append(violations, t.at(n)+" derives a day itself: use package calendar")
			}
			return true
		})
	}
	return violations
}

func TestDaysComeFromTheCalendar(t *testing.T) {
	with := func(dir, expression string) map[string]string {
		return map[string]string{dir + "/a.go": "package p\n\nvar _ = " + expression + "\n"}
	}
	const want = "use package calendar"
	checkRule(t, calendarRule, []ruleCase{
		{"the calendar", with("api/services/a", "calendar.DayOf(now).Weekday()"), ""},
		{"an instant", with("api/services/a", "now.UTC().Truncate(time.Second).Format(time.RFC3339)"), ""},
		{"the console", with("api/web/console", "now.Format(time.DateOnly)"), ""},
		{"a day", with("api/services/a", "sent.Format(time.DateOnly)"), want},
		{"a deadline", with("api/framework/a", "sent.AddDate(0, months(), 0)"), want},
		{"midnight", with("api/services/a", "sent.Truncate(24*time.Hour)"), want},
		{"an age", with("api/web", "env.Now().Year() - born"), want},
		{"a month", with("api/services/a", "sent.UTC().Month()"), want},
	})
}
