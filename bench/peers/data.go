package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/bench/people"
)

// valueBytes is how long every value is.
const valueBytes = 500

// data is the data set: equally sized Patient resources keyed by NHS number. Each value identifies its patient and
// write, so reads can be checked.
type data struct {
	keys    []string
	persons []people.Person
	// filler is random text, to limit the advantage of systems that compress. It is nil for a running cluster's data.
	filler []byte
}

func newData(n int, generator *people.Generator) data {
	random := rand.New(rand.NewPCG(generator.Seed(), 0))
	d := data{filler: make([]byte, 1<<20)}
	for i := range d.filler {
		d.filler[i] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 -"[random.IntN(64)]
	}
	for i := 0; len(d.keys) < n; i++ {
		if person := generator.Person(i); person.Live {
			d.add(person)
		}
	}
	return d
}

func (d *data) add(person people.Person) {
	person.Resource, person.PDS = nil, nil // unused, and too large to keep
	d.keys = append(d.keys, string(person.Number))
	d.persons = append(d.persons, person)
}

// value returns patient i's record for a write. The write number is in an address line, which every system preserves.
func (d data) value(i int, write uint64) []byte { return d.valueOf(&d.persons[i], write) }

// valueOf builds a record. It mostly avoids fmt, to leave CPU time for the servers.
func (d data) valueOf(p *people.Person, write uint64) []byte {
	b := make([]byte, 0, valueBytes+100)
	member := func(before, text string) { b = fhir.AppendString(append(b, before...), text) }
	member(`{"resourceType":"Patient","id":`, string(p.Number))
	member(`,"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":`, string(p.Number))
	member(`}],"meta":{"security":[{"code":"U"}]},"name":[{"id":"n1","use":"usual","family":`, p.Family)
	member(`,"given":[`, p.Given[0])
	member(`]}],"gender":`, p.Gender)
	member(`,"birthDate":`, p.BirthDate)
	b = fmt.Appendf(b, `,"address":[{"id":"a1","use":"home","line":["%020d","`, write)
	const code, end = `"],"postalCode":`, `}]}`
	if room := valueBytes - len(b) - len(code) - len(p.Postcode) - len(`""`) - len(end); room > 0 {
		at := int(write * 2_654_435_761 % uint64(len(d.filler)-valueBytes)) // anywhere
		b = append(b, d.filler[at:at+room]...)
	}
	member(code, p.Postcode)
	return append(b, end...)
}

// readURIs returns the URI of each patient's FHIR read.
func (d data) readURIs() (uris []string) {
	for _, key := range d.keys {
		uris = append(uris, readURI(key))
	}
	return uris
}

// sought returns the number of patients that searches target. The remaining tenth is reserved for updates.
func (d data) sought() int { return max(1, len(d.keys)*9/10) }

// change is an update that gives a patient outside the searched set another's family name.
type change struct {
	person people.Person
	value  []byte
}

func (d data) change(write uint64) change {
	i := d.sought() + int(write%uint64(max(1, len(d.keys)-d.sought())))
	person := d.persons[min(i, len(d.keys)-1)]
	person.Family = d.persons[write*2_654_435_761%uint64(len(d.persons))].Family
	return change{person, d.valueOf(&person, write)}
}

// writeOf returns the number of the write that stored a record, or 0 if the record has none.
func writeOf(value []byte) uint64 {
	const digits = 20
	at := bytes.Index(value, []byte(`"0000000000`)) + 1
	if at == 0 || len(value) < at+digits {
		return 0
	}
	write, _ := strconv.ParseUint(string(value[at:at+digits]), 10, 64) // 0 if it is not a number
	return write
}

// isOf reports whether value is a record of patient i, ignoring white space and field order.
func (d data) isOf(i int, value []byte) bool {
	isWhole := d.filler == nil || len(value) >= valueBytes && bytes.Contains(value, []byte(`"0000000000`))
	return isWhole && bytes.Contains(value, []byte(d.keys[i]))
}
