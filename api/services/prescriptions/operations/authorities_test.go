package operations

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
	"vertebra/api/services/prescriptions/message"
)

func TestOperatorsLearnWhichCAsAreMissing(t *testing.T) {
	now := time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)
	var log strings.Builder
	node := &trusttest.Node{}
	s := &server{
		env:        &service.Env{Now: func() time.Time { return now }, Log: slog.New(slog.NewTextHandler(&log, nil))},
		signatures: message.Signatures{Verified: true, Authorities: node},
	}
	issue := func(name string, by *trusttest.Holder) *trusttest.Holder {
		return trusttest.Form{Name: name, IsCA: by == nil, From: now, To: now.AddDate(1, 0, 0)}.IssuedBy(by)
	}
	install := func(ca *trusttest.Holder) {
		if err := node.Install([]*trusttest.Holder{ca}, trusttest.List{Issued: now}.SignedBy(ca)); err != nil {
			t.Fatal(err)
		}
	}
	reject := func(ca *trusttest.Holder) {
		card := issue("card", ca).Certificate
		verdict := node.Current().Judge(card, now, now)
		s.reportUnknown(message.UnknownCard{Certificate: card, Signed: now, Lacks: verdict.Missing})
	}
	expect := func(count, logged int, part string) {
		t.Helper()
		notes, err := s.adviseOnAuthorities(t.Context())
		if err != nil || len(notes) != count || !strings.Contains(fmt.Sprint(notes), part) {
			t.Errorf("got %q, %v; want %d notes with %q", notes, err, count, part)
		}
		if lines := strings.Count(log.String(), "\n"); lines != logged {
			t.Errorf("the log has %d lines, want %d", lines, logged)
		}
	}

	national := issue("National", nil)
	install(issue(trust.TrialCA, nil))
	expect(1, 0, "trial")
	reject(national)
	reject(national)
	expect(2, 1, "CN=National")
	install(national)
	expect(0, 1, "")

	for i := range 3 * maxUnknownCards {
		reject(issue(fmt.Sprint("Invented ", i), nil))
	}
	expect(maxUnknownCards, 1+maxUnknownCards, "")
	now = now.Add(minUnknownAge)
	reject(issue("Regional", nil))
	expect(maxUnknownCards, 2+maxUnknownCards, "CN=Regional")
	now = now.Add(maxUnknownAge + time.Second)
	expect(0, 2+maxUnknownCards, "")
}
