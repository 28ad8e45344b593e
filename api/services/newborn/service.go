package newborn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxScreenings limits the screenings under one NHS number. A child has about five.
const maxScreenings = 100

// overflowName is the name of the record whose only result is the notice that maxScreenings was exceeded.
const overflowName = "overflow"

// screening is the stored state of one screening.
type screening struct {
	// Identity is the result of message.identity, or of carriedIdentity. It is empty if a release of format 3 wrote the
	// screening.
	Identity string `json:"identity,omitempty"`
	// Updated is the meta.lastUpdated of the latest message.
	Updated   time.Time `json:"updated"`
	Withdrawn bool      `json:"withdrawn,omitempty"`
	// Corrects is set if that message was an update or a withdrawal.
	Corrects bool `json:"corrects,omitempty"`
	// Results holds the Observations, and MaxResults is the most that any version had. Exports list the rest as deleted.
	Results    []json.RawMessage `json:"results,omitempty"`
	MaxResults int               `json:"maxResults,omitempty"`
}

var screenings = txn.Table[screening]{ID: record.NewbornResults, KeepHistory: true}

// resultID returns the ID of a screening's result with the given index.
func resultID(key record.Key, index int) string {
	return uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%s/%s/%d", string(key.Subject), key.Rest, index)).String()
}

// Config configures the service.
type Config struct {
	// FindSender finds the publisher of a screening that has no identity.
	FindSender sender.Lookup
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	return service.Module{
		Name: "newborn", Records: recordTypes(),
		Hooks: service.Hooks{OnPublish: server{c, env}.onPublish},
	}
}

// ExportSpec describes the stored results.
func ExportSpec() service.ExportSpec {
	return service.ExportSpec{Table: screenings.ID, Types: []string{"Observation"}, Resources: resources}
}

func resources(_ record.Reader, rec record.Record) (all []service.Resource, err error) {
	if rec.Key.Rest == "" {
		return nil, nil
	}
	s, err := screenings.Value(rec)
	for i := range s.MaxResults {
		one := service.Resource{Type: "Observation", ID: resultID(rec.Key, i)}
		if i < len(s.Results) {
			one.Body = s.Results[i]
		}
		all = append(all, one)
	}
	return all, err
}

type server struct {
	Config
	env *service.Env
}

// onPublish stores, replaces or withdraws the screening that a message identifies. Any other message is only forwarded.
func (s server) onPublish(ctx context.Context, c service.Call, published service.PublishedMessage) (string, error) {
	m, ok := readMessage(published)
	if eventNames[published.Event] == "" {
		return "", nil
	}
	if !ok {
		return validate.NotStored("the Encounter has no identifier"), nil
	}
	store := c.Store()
	stored, child, err := readScreenings(ctx, store.View, c.Caller(), m)
	// The write below is rejected under a former identity, so that the publisher learns that the child's record lacks it.
	if errors.Is(err, people.ErrCircle) || err == nil && child.Invalidated && !child.Restrictions.OfFormerIdentity() {
		return validate.NotStored("the NHS number is invalidated"), nil
	}
	if err != nil {
		return "", err
	}
	lineage, err := sender.LineageOf(ctx, store.Within(directory.MaxAge), c.Caller(), s.env.Now())
	if err != nil {
		return "", err
	}
	at, err := s.locate(ctx, stored, lineage, m)
	if err != nil {
		return "", err
	}
	outdated := validate.NotStored("the message is outdated, or the child has too many screenings")
	if at.outdated {
		return outdated, nil
	}
	next, request := m.screening(at.key), service.RequestFor(published.Request, "newborn")
	next.Identity = at.identity
	isStored := false
	earlier, err := store.UpdateOnce(ctx, at.key.Subject, request, func(tx *txn.Tx) error {
		err := put(tx, at.key, next, request)
		isStored = !tx.Pending().IsZero()
		return err
	})
	if err != nil {
		return "", err
	}
	if !isStored && earlier == nil {
		return outdated, nil
	}
	return "", nil
}

// put stores a screening unless a later message has arrived. At equal times a withdrawal wins.
func put(tx *txn.Tx, key record.Key, next screening, request record.RequestID) error {
	old, version, err := screenings.Get(tx, key)
	if old.Identity != "" && old.Identity != next.Identity && old.Identity != carriedIdentity(next.Identity, key.Subject) {
		return alias.ErrContended // another organisation has taken the key since locate
	}
	if err != nil || old.Updated.After(next.Updated) || old.Withdrawn && old.Updated.Equal(next.Updated) {
		return err
	}
	if version == 0 {
		counter := screenings.Key(key.Subject, "")
		if tx.Version(counter) < maxScreenings {
			tx.Put(record.Write{Key: counter})
		} else {
			key = screenings.Key(key.Subject, overflowName)
			if len(next.Results) == 0 || tx.Version(key) != 0 {
				return nil
			}
			next.Results = []json.RawMessage{notice(key, 0, "Newborn screening", "too many screenings")}
		}
	}
	next.MaxResults = max(old.MaxResults, len(next.Results))
	screenings.Put(tx, key, next)
	tx.SetOutcome(request, record.Outcome{Status: 202, Subject: key.Subject})
	return nil
}

// subjectOf returns the reference to the child under whose number a screening is stored.
func subjectOf(key record.Key) *fhir.Value {
	n := string(key.Subject)
	return fhir.Object("reference", "Patient/"+n, "identifier", fhir.Object("system", people.NumberSystem, "value", n))
}
