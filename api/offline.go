package api

import (
	"crypto/rand"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/load"
	"vertebra/api/server/edge"
	"vertebra/api/server/offline"
	"vertebra/api/services/demographics"
	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/prescriptions/operations"
	"vertebra/api/services/quality"
	"vertebra/cluster"
	"vertebra/index"
	"vertebra/storage/record"
)

// Offline gives an import the rules of the services, without a node.
type Offline struct{}

// FirstRecords returns the first records of the control group of a new cluster.
func (Offline) FirstRecords(clusterID string, shards, voters int) ([]record.Write, error) {
	return NewNode().Configure(cluster.Config{Shards: shards, Voters: voters}).FirstRecords(clusterID)
}

// NewEngine returns an engine that runs the services without a node, at a fixed time.
func (Offline) NewEngine(now time.Time) (*offline.Engine, error) {
	return offline.New(now, offlineRules(), func(c edge.Cluster) (*edge.Edge, edge.Services) {
		e := &Edge{Edge: edge.New(edge.Config{Cluster: c, Random: rand.Reader}), config: Config{Cluster: c}, cluster: c}
		return e.Edge, services(e)
	})
}

// offlineRules returns the rules by which patients are loaded without a node.
func offlineRules() offline.Rules {
	return offline.Rules{
		Parse: func(line []byte, now time.Time) (offline.Seed, error) {
			return demographics.ParseLine(line, now, demographics.LineOptions{})
		},
		Decode:        func(b []byte, now time.Time) (offline.Seed, error) { return demographics.DecodeSeed(b, now) },
		Read:          demographics.ReadSurvivor,
		RequestCheck:  quality.RequestCheck,
		AddDuplicates: quality.AddDuplicates,
		Records: []offline.RecordRule{
			{Type: "Bundle", NumberPath: `entry.#(resource.resourceType=="Patient").resource.identifier.#(system=="` +
				people.NumberSystem + `").value`},
			{Type: "DocumentReference", NumberPath: "subject.identifier.value", UniqueID: true},
			{
				Type: load.PrescriptionHistory, Service: "prescriptions", NumberPath: "nhsNumber", UniqueID: true,
				Load: operations.Config{Signatures: message.Signatures{Verified: true}}.LoadHistory,
			},
		},
		NeedChecks: func(patients [][]byte, documents []index.Document) []bool {
			return quality.NeedChecks(patients, demographics.NewScreen(documents))
		},
	}
}
