package dos

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	green      = "green"
	maxMinutes = 5 * 24 * 60
)

func isCapacity(status string) bool { return status == green || status == "amber" || status == "red" }

// capacity is a status that lapses to green. It needs no timer, because a search compares Until with the time.
type capacity struct {
	Status string `json:"status"`
	// Until is zero for green.
	Until time.Time `json:"until,omitzero"`
}

var capacityTable = txn.Table[capacity]{ID: record.ServiceCapacities}

// parseCapacity parses the body of $set-capacity.
func parseCapacity(body []byte, now time.Time) (capacity, error) {
	resource, err := rest.Parse(body, "Parameters")
	if err != nil {
		return capacity{}, err
	}
	sent := map[string]*fhir.Value{}
	for i, p := range resource.Get("parameter").List() {
		name := p.Get("name").Str()
		if name != "status" && name != "minutes" || sent[name] != nil {
			return capacity{}, rest.Invalid(fmt.Sprintf(
				"parameter[%d].name is %q, but only status and minutes may be given, once each", i, fhir.Truncate(name)))
		}
		sent[name] = p
	}
	minutes := 0
	if value := sent["minutes"].Get("valueInteger"); value != nil && value.Kind == fhir.KindNumber {
		minutes, _ = strconv.Atoi(value.Text) // out of range after an error
	}
	c := capacity{Status: sent["status"].Get("valueCode").Str()}
	switch {
	case !isCapacity(c.Status):
		return c, rest.Invalid("The parameter status must have the valueCode green, amber or red")
	case (c.Status != green || sent["minutes"] != nil) && (minutes < 1 || minutes > maxMinutes):
		return c, rest.Invalid(fmt.Sprintf("The parameter minutes must have a valueInteger from 1 to %d", maxMinutes))
	case c.Status != green:
		c.Until = now.UTC().Add(time.Duration(minutes) * time.Minute)
	}
	return c, rest.CheckContent(resource)
}

// parameters returns the response to $set-capacity.
func (c capacity) parameters() []byte {
	list := fhir.Array(fhir.Object("name", "status", "valueCode", c.Status))
	if c.Status != green {
		list.Items = append(list.Items, fhir.Object("name", "until", "valueInstant", rest.Instant(c.Until)))
	}
	return fhir.Object("resourceType", "Parameters", "parameter", list).JSON()
}

// setCapacity stores the capacity of one of an organisation's services.
func setCapacity(tx *txn.Tx, id, organisation string, c capacity) error {
	switch resource, err := readService(tx, id); {
	case err != nil:
		return err
	case resource == nil:
		return rest.NotFound(resourceType)
	case providerOf(resource) != organisation:
		return rest.Forbidden("Only the provider of a service may set its capacity")
	}
	capacityTable.Put(tx, capacityTable.Key(RegisterSubject, id), c)
	return nil
}

// DeleteCapacity must be part of the transaction that deletes a service, because another service may reuse the ID.
func DeleteCapacity(tx *txn.Tx, id string) {
	if key := capacityTable.Key(RegisterSubject, id); tx.Version(key) != 0 {
		tx.Delete(key)
	}
}

// capacities mirrors the capacities other than green. It is safe for concurrent use.
type capacities struct {
	mu   sync.RWMutex
	byID map[string]capacity
}

// Put implements mirror.Mirror.
func (all *capacities) Put(key record.Key, body []byte) {
	var c capacity
	err := json.Unmarshal(body, &c)
	all.mu.Lock()
	defer all.mu.Unlock()
	if err != nil || c.Status == green {
		delete(all.byID, key.Rest)
	} else {
		all.byID[strings.Clone(key.Rest)] = c
	}
}

func (all *capacities) statusAt(id string, now time.Time) string {
	all.mu.RLock()
	defer all.mu.RUnlock()
	if c := all.byID[id]; now.Before(c.Until) {
		return c.Status
	}
	return green
}
