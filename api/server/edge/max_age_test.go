package edge

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"vertebra/cluster/base"
)

func TestAReadIsStaleOnlyIfItsClientAsked(t *testing.T) {
	const current, positioned = 0, -1
	const squid, via = "Cache-Control: max-age=259200", "Via: 1.1 proxy (squid)"
	position := "Vertebra-Position: " + base.Position{}.With(base.LogPosition{Shard: 1, Index: 7}).String()
	for name, test := range map[string]struct {
		headers []string
		seconds time.Duration
	}{
		"nothing":                        {nil, current},
		"a direct client":                {[]string{"Cache-Control: max-age=5"}, 5},
		"a direct client, for a day":     {[]string{"Cache-Control: max-age=86400"}, 86400},
		"behind a balancer":              {[]string{"Cache-Control: max-age=5", "X-Forwarded-For: 192.0.2.1"}, 5},
		"a proxy's own age":              {[]string{squid, via}, current},
		"a proxy that hides itself":      {[]string{squid}, current},
		"a proxy with a short age":       {[]string{"Cache-Control: max-age=60", via}, current},
		"the header":                     {[]string{"Vertebra-Max-Age: 5"}, 5},
		"the header behind a proxy":      {[]string{"Vertebra-Max-Age: 5", squid, via}, 5},
		"both headers behind a proxy":    {[]string{"Vertebra-Max-Age: 5", "Cache-Control: max-age=5", via}, 5},
		"a lower age of a proxy":         {[]string{"Vertebra-Max-Age: 5", "Cache-Control: max-age=2", via}, 2},
		"a higher directive":             {[]string{"Vertebra-Max-Age: 0", "Cache-Control: max-age=5"}, current},
		"no-cache":                       {[]string{"Vertebra-Max-Age: 5", "Cache-Control: no-cache"}, current},
		"the header above a day":         {[]string{"Vertebra-Max-Age: 259200"}, 86400},
		"the header repeated":            {[]string{"Vertebra-Max-Age: 9, 4", "Vertebra-Max-Age: 6"}, 4},
		"an invalid header":              {[]string{"Vertebra-Max-Age: 5s"}, current},
		"a position":                     {[]string{position}, positioned},
		"a position and an age":          {[]string{position, "Vertebra-Max-Age: 5"}, 5},
		"a position and an invalid age":  {[]string{position, "Vertebra-Max-Age: -1"}, current},
		"a position and an ignored age":  {[]string{position, "Cache-Control: max-age=5", via}, current},
		"a position and an empty header": {[]string{position, "Cache-Control: "}, positioned},
	} {
		header, sent := http.Header{}, metadata.MD{}
		for _, line := range test.headers {
			key, value, _ := strings.Cut(line, ": ")
			header.Add(key, value)
			sent.Append(key, value)
		}
		want := base.Freshness{Level: base.Bounded, MaxAge: test.seconds * time.Second}
		switch test.seconds {
		case current:
			want = base.Freshness{}
		case positioned:
			want = base.Freshness{Level: base.Positioned}
		}
		for _, x := range []*Exchange{{carrier: httpCarrier{in: header}}, {carrier: metadataCarrier{in: sent}}} {
			got, err := freshnessOf(x)
			if err != nil || got.Level != want.Level || got.MaxAge != want.MaxAge || got.OwnClock {
				t.Errorf("%s, %T: got %+v, %v", name, x.carrier, got, err)
			}
		}
	}
}

// FuzzFreshness checks that invalid headers, and those that a proxy may have written, never permit a stale read.
func FuzzFreshness(f *testing.F) {
	for _, seed := range []string{
		"", "5", "5, 3", "no-cache", "max-age=5", "max-age=5, no-cache", `max-age="3"`, "max-age=-1", "max-age=99999999999",
		"max-stale, max-age=0",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		values := []string{text}
		age, own := maxAge(nil, values, false), maxAge(values, nil, true)
		if min(age, own) < 0 || max(age, own) > maxStaleness {
			t.Errorf("%q: %v and %v", text, age, own)
		}
		if age > 0 && !strings.Contains(strings.ToLower(text), "max-age") {
			t.Errorf("%q: %v", text, age)
		}
		if proxied := maxAge(nil, values, true); proxied != 0 {
			t.Errorf("%q from a proxy: %v", text, proxied)
		}
		both := maxAge([]string{"7"}, values, false)
		if both > 7*time.Second || age > 0 && both != min(age, 7*time.Second) {
			t.Errorf("%q beside a smaller one: %v", text, both)
		}
	})
}
