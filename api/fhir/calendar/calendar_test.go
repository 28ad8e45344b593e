package calendar

import (
	"math/rand/v2"
	"testing"
	"time"
)

func instant(t testing.TB, text string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func day(t testing.TB, text string) Day {
	t.Helper()
	d, ok := ParseDay(text)
	if !ok {
		t.Fatalf("%q is not a day", text)
	}
	return d
}

func TestDaysStartAtBritishMidnight(t *testing.T) {
	for _, c := range []struct {
		day, start string
		hours      time.Duration
	}{
		{"2025-01-01", "2025-01-01T00:00:00Z", 24},
		{"2025-07-01", "2025-06-30T23:00:00Z", 24},
		{"2025-03-30", "2025-03-30T00:00:00Z", 23},
		{"2025-10-26", "2025-10-25T23:00:00Z", 25},
		{"2024-02-29", "2024-02-29T00:00:00Z", 24},
		{"1970-01-01", "1969-12-31T23:00:00Z", 24}, // clocks stayed an hour ahead from 1968 to 1971
		{"1944-07-01", "1944-06-30T22:00:00Z", 24},
		{"0001-01-01", "0001-01-01T00:00:00Z", 24},
		{"9999-07-01", "9999-06-30T23:00:00Z", 24},
	} {
		d, start := day(t, c.day), instant(t, c.start)
		if d.Start() != start || d.End().Sub(start) != c.hours*time.Hour || d.String() != c.day {
			t.Errorf("%s: %v runs from %v to %v", c.day, d, d.Start(), d.End())
		}
		if DayOf(start) != d || DayOf(start.Add(-1)) != d-1 {
			t.Errorf("%s: the day changes from %v to %v at its start", c.day, DayOf(start.Add(-1)), DayOf(start))
		}
	}
}

// The time zone database is the model, on every day and on both sides of each hour at which clocks have changed.
func TestClocksAgreeWithTheTimeZoneDatabase(t *testing.T) {
	for d := Date(1900, 1, 1); d < Date(2060, 1, 1); d++ {
		for _, clock := range []time.Duration{time.Hour - 1, time.Hour, 2 * time.Hour, 23 * time.Hour} {
			at := d.UTC().Add(clock)
			want := at.In(london())
			_, wantOffset := want.Zone()
			_, offset := Local(at).Zone()
			if offset != wantOffset || DayOf(at) != Date(want.Date()) || int(Clock(at).Hours()) != want.Hour() {
				t.Fatalf("%v is %v on %v, want %v", at, Clock(at), DayOf(at), want)
			}
			back := DayOf(at).At(Clock(at))
			if back.After(at) || DayOf(back) != DayOf(at) || Clock(back) != Clock(at) {
				t.Fatalf("%v converts back to %v", at, back)
			}
		}
	}
}

func TestAddingKeepsTheTimeOfDay(t *testing.T) {
	for _, c := range []struct {
		add        func(time.Time, int) time.Time
		n          int
		from, want string
	}{
		{AddDays, 1, "2025-03-29T12:00:00Z", "2025-03-30T12:00:00+01:00"},
		{AddDays, 1, "2025-03-29T01:30:00Z", "2025-03-30T02:30:00+01:00"},
		{AddDays, 1, "2025-10-25T12:00:00+01:00", "2025-10-26T12:00:00Z"},
		{AddDays, -1, "2025-10-27T01:30:00Z", "2025-10-26T01:30:00+01:00"},
		{AddDays, 0, "2025-10-26T01:30:00Z", "2025-10-26T01:30:00Z"},
		{AddMonths, 6, "2025-07-01T00:20:00.5+01:00", "2026-01-01T00:20:00.5Z"},
		{AddMonths, 6, "2025-08-31T00:20:00+01:00", "2026-02-28T00:20:00Z"},
		{AddMonths, 1, "2024-01-31T09:00:00Z", "2024-02-29T09:00:00Z"},
		{AddMonths, -13, "2025-03-31T09:00:00+01:00", "2024-02-29T09:00:00Z"},
		{AddYears, 1, "2024-02-29T09:00:00Z", "2025-02-28T09:00:00Z"},
		{AddYears, -4, "2024-02-29T09:00:00Z", "2020-02-29T09:00:00Z"},
	} {
		got := Local(c.add(instant(t, c.from), c.n)).Format(time.RFC3339Nano)
		if got != c.want {
			t.Errorf("%s plus %d is %s, want %s", c.from, c.n, got, c.want)
		}
	}
}

func TestMonthEnds(t *testing.T) {
	for _, c := range [][3]string{
		{"2024-02-10", "2024-02-01", "2024-02-29"},
		{"2100-02-01", "2100-02-01", "2100-02-28"},
		{"1969-12-31", "1969-12-01", "1969-12-31"},
	} {
		d := day(t, c[0])
		if d.FirstOfMonth() != day(t, c[1]) || d.LastOfMonth() != day(t, c[2]) {
			t.Errorf("the month of %v runs from %v to %v", d, d.FirstOfMonth(), d.LastOfMonth())
		}
	}
}

func TestAge(t *testing.T) {
	for _, c := range []struct {
		born, on string
		want     [4]int // days, weeks, months, years
	}{
		{"2024-02-29", "2024-02-28", [4]int{-1, -1, -1, -1}},
		{"2024-02-29", "2024-02-29", [4]int{0, 0, 0, 0}},
		{"2024-02-29", "2025-02-28", [4]int{365, 52, 11, 0}},
		{"2024-02-29", "2025-03-01", [4]int{366, 52, 12, 1}},
		{"2024-02-29", "2028-02-29", [4]int{1461, 208, 48, 4}},
		{"2025-01-31", "2025-02-28", [4]int{28, 4, 0, 0}},
		{"2025-01-31", "2025-03-01", [4]int{29, 4, 1, 0}},
	} {
		for i, unit := range []Unit{Days, Weeks, Months, Years} {
			got := Age(day(t, c.born), day(t, c.on), unit)
			if got != c.want[i] {
				t.Errorf("born %s, on %s, unit %d: age %d, want %d", c.born, c.on, unit, got, c.want[i])
			}
		}
	}
}

func TestAgeChangesOnTheBirthday(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		born, n, unit := Date(1900, 1, 1+rng.IntN(50_000)), rng.IntN(130), Days+Unit(rng.IntN(4))
		birthday := Birthday(born, n, unit)
		if Age(born, birthday, unit) != n || Age(born, birthday-1, unit) != n-1 {
			t.Fatalf("born %v, unit %d: the age does not become %d on %v", born, unit, n, birthday)
		}
	}
}

func TestPeriodIncludesTheWholeOfItsEnd(t *testing.T) {
	for _, c := range []struct {
		start, end, now string
		current         bool
	}{
		{"", "", "2025-06-30T23:00:00Z", true},
		{"soon", "never", "2025-06-30T23:00:00Z", true},
		{"2025-07-01", "", "2025-06-30T22:59:59Z", false},
		{"2025-07-01", "", "2025-06-30T23:00:00Z", true},
		{"", "2025-06-30", "2025-06-30T22:59:59Z", true},
		{"", "2025-06", "2025-06-30T23:00:00Z", false},
		{"2025", "2025", "2025-12-31T23:59:59Z", true},
		{"", "2025-06-30T10:00:00Z", "2025-06-30T10:00:00.9Z", true},
		{"", "2025-06-30T10:00:00Z", "2025-06-30T10:00:01Z", false},
	} {
		if IsCurrent(c.start, c.end, instant(t, c.now)) != c.current {
			t.Errorf("from %q to %q at %s: want current = %v", c.start, c.end, c.now, c.current)
		}
	}
}
