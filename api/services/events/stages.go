package events

import (
	"encoding/json"
	"errors"
	"slices"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Stages are the lives of event types, as operators have set them.
type Stages map[string]Lifecycle

// Of is the stage of an event type.
func (s Stages) Of(event string) Lifecycle { return s[event] }

// named are the signals that operators have named and the catalogue has not: they can be subscribed to.
func (s Stages) named() (names []string) {
	for event := range s {
		if !IsMessage(event) {
			names = append(names, event)
		}
	}
	return names
}

var stageTable = txn.Table[Stages]{ID: record.EventStages}

func stagesKey() record.Key { return stageTable.Key(Register, "") }

// ReadStages reads them in the control group.
func ReadStages(r record.Reader) (Stages, error) {
	s, _, err := stageTable.Get(r, stagesKey())
	return s, err
}

// Lives are the Stages as every node has them at hand: a follower of the control group's
// table. It locks itself.
type Lives struct {
	mu     sync.RWMutex
	stages Stages
}

// Reset forgets them: all are Active.
func (l *Lives) Reset() { l.set(nil) }

// Put takes in the record of the table as it is written; no body: as it is deleted. One
// that cannot be read says of no event that it is withdrawn.
func (l *Lives) Put(key record.Key, body []byte) {
	if key != stagesKey() {
		return
	}
	var s Stages
	if json.Unmarshal(body, &s) != nil {
		s = nil
	}
	l.set(s)
}

func (l *Lives) set(s Stages) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stages = s
}

func (l *Lives) withdrawn(event string) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.stages.Of(event) == Withdrawn
}

// CheckStage refuses what SetStage cannot decide. Of an event that the catalogue of messages does not have, which is a
// signal of others, it can only be said that there is one, and that there is none any more.
func CheckStage(event string, stage Lifecycle) error {
	switch _, named := familyOf(event); {
	case !named || !stage.Known() || slices.Contains(signalNames(), event):
		return errors.New("an event of the catalogue, such as vaccinations-1, and a stage of its life are needed")
	case IsMessage(event):
		return nil
	case stage != Active && stage != Withdrawn:
		return errors.New("a signal that is not in the catalogue can be active or withdrawn")
	}
	family, _ := familyOf(event)
	names := append(signalNames(), messageNames()...)
	later := slices.ContainsFunc(names, func(name string) bool { known, _ := familyOf(name); return known == family })
	if !later && len(fhir.Nearest(event, names)) > 0 { // a slip of the pen
		return errors.New(unknownEvent(event, names))
	}
	return nil
}

// SetStage decides that an event type is at a stage of its life.
func SetStage(tx *txn.Tx, event string, stage Lifecycle) error {
	s, err := ReadStages(tx)
	if err != nil {
		return err
	}
	if s == nil {
		s = Stages{}
	}
	if _, named := s[event]; !named && !IsMessage(event) && stage == Withdrawn {
		return NewRefusal(400, unknownEvent(event, append(signalNames(), s.named()...)))
	}
	if s[event] = stage; IsMessage(event) == (stage == Active) { // what is said of others is that they are there
		delete(s, event)
	}
	stageTable.Put(tx, stagesKey(), s)
	return nil
}
