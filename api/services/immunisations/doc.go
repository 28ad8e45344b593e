// Package immunisations stores vaccinations, as one FHIR R4 Immunization per dose in the patient's shard.
//
// Records arrive through the API, from `vertebra load`, and in published vaccinations-1 messages. All three pass the
// same validation. DESIGN.md explains how a supplier's identifier stays unique across shards.
package immunisations
