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

// Stages holds the stages that operators have set, by event type.
type Stages map[string]Lifecycle

// Of returns the stage of an event type.
func (s Stages) Of(event string) Lifecycle { return s[event] }

// named returns the custom signal types that operators have added.
func (s Stages) named() (names []string) {
	for event := range s {
		if !isMessage(event) {
			names = append(names, event)
		}
	}
	return names
}

var stageTable = txn.Table[Stages]{ID: record.EventStages}

func stagesKey() record.Key { return stageTable.Key(RegistrySubject, "") }

// ReadStages reads the stages from a view of the control group.
func ReadStages(r record.Reader) (Stages, error) {
	s, _, err := stageTable.Get(r, stagesKey())
	return s, err
}

// StageCache mirrors the control group's Stages. It is safe for concurrent use.
type StageCache struct {
	mu     sync.RWMutex
	stages Stages
}

// Reset makes all event types Active.
func (l *StageCache) Reset() { l.set(nil) }

// Put applies a write to the table. A nil or corrupt body makes all event types Active.
func (l *StageCache) Put(key record.Key, body []byte) {
	if key != stagesKey() {
		return
	}
	var s Stages
	if json.Unmarshal(body, &s) != nil {
		s = nil
	}
	l.set(s)
}

func (l *StageCache) set(s Stages) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stages = s
}

func (l *StageCache) withdrawn(event string) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.stages.Of(event) == Withdrawn
}

// CheckStage validates the arguments of SetStage. A custom signal type can only be Active or Withdrawn.
func CheckStage(event string, stage Lifecycle) error {
	switch _, named := familyOf(event); {
	case !named || !stage.Known() || slices.Contains(signalNames(), event):
		return errors.New("specify an event from the catalogue, such as vaccinations-1, and a valid stage")
	case isMessage(event):
		return nil
	case stage != Active && stage != Withdrawn:
		return errors.New("a signal that is not in the catalogue can be active or withdrawn")
	}
	family, _ := familyOf(event)
	names := append(signalNames(), messageNames()...)
	later := slices.ContainsFunc(names, func(name string) bool { known, _ := familyOf(name); return known == family })
	if !later && len(fhir.Nearest(event, names)) > 0 { // probably a typo
		return errors.New(unknownEvent(event, names))
	}
	return nil
}

// SetStage sets the stage of an event type. For a custom signal type, Active adds it and Withdrawn removes it.
func SetStage(tx *txn.Tx, event string, stage Lifecycle) error {
	s, err := ReadStages(tx)
	if err != nil {
		return err
	}
	if s == nil {
		s = Stages{}
	}
	if _, named := s[event]; !named && !isMessage(event) && stage == Withdrawn {
		return NewSignalError(400, unknownEvent(event, append(signalNames(), s.named()...)))
	}
	s[event] = stage
	if isMessage(event) == (stage == Active) { // do not store the default
		delete(s, event)
	}
	stageTable.Put(tx, stagesKey(), s)
	return nil
}
