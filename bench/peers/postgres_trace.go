package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"vertebra/bench/people"
	"vertebra/index"
)

// mostFound is the result limit of the FHIR search.
const mostFound = 50

// postgresTracer translates FHIR searches to SQL. Names are stored in lower case, for case-insensitive matching.
type postgresTracer struct {
	*pgx.Conn
	// If records is set, queries also return the record bodies.
	records bool
}

func (c postgresTracer) trace(ctx context.Context, query url.Values) ([]string, error) {
	where, arguments, err := sqlOf(query)
	if err != nil {
		return nil, err
	}
	columns := "nhs, ''"
	if c.records {
		columns = "nhs, body::text" // the form that an application would return
	}
	rows, err := c.Query(ctx, fmt.Sprintf("SELECT %s FROM person WHERE %s LIMIT %d", columns, where, mostFound+1), arguments...)
	if err != nil {
		return nil, err
	}
	numbers, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (number string, err error) {
		var body []byte
		err = row.Scan(&number, &body)
		return number, err
	})
	if err == nil && len(numbers) > mostFound {
		return nil, errTooMany
	}
	return numbers, err
}

// byTrigramsOnly marks a query that PostgreSQL is to answer by trigrams and given name,
// without the birth date.
const byTrigramsOnly = "trigrams"

// sqlOf returns the condition of a search.
func sqlOf(query url.Values) (where string, arguments []any, err error) {
	var conditions []string
	place := func(value any) string {
		arguments = append(arguments, value)
		return fmt.Sprintf("$%d", len(arguments))
	}
	add := func(format string, value any) { conditions = append(conditions, fmt.Sprintf(format, place(value))) }
	family, given := strings.ToLower(query.Get("family")), strings.ToLower(query.Get("given"))
	switch {
	case query.Has(byTrigramsOnly):
		where = fmt.Sprintf("family %% %s AND given = %s", place(family), place(given))
		return where, arguments, nil
	case query.Get("_fuzzy-match") == "true":
		// The mistake is unknown, so allow a misspelt or similar-sounding family name, or swapped names. The birth date
		// must match. With the given name, it narrows a nation to a few dozen rows of person_birth_given. Among those, an
		// edit distance finds the exchanged letters that trigrams miss in short names.
		f, g, sounds := place(family), place(given), place(index.PhoneticCodes(family))
		conditions = append(conditions, fmt.Sprintf(
			"(given = %s AND (levenshtein_less_equal(family, %s, 2) <= 2 OR sounds && %s) OR family = %s AND given = %s)", g, f, sounds, g, f))
		given = ""
	case strings.Contains(family, "*"):
		add("family LIKE %s", strings.ReplaceAll(family, "*", "%"))
	default:
		add("family = %s", family)
	}
	if given != "" {
		add("given = %s", given)
	}
	if gender := query.Get("gender"); gender != "" {
		add("gender = %s", gender)
	}
	if postcode := query.Get("address-postalcode"); postcode != "" {
		add("postcode = %s", postcode)
	}
	for _, date := range query["birthdate"] {
		compare := map[string]string{"ge": ">=", "le": "<=", "eq": "="}[date[:min(2, len(date))]]
		if compare == "" {
			return "", nil, errors.New("a birth date must begin with eq, ge or le")
		}
		add("birth "+compare+" %s::text::date", date[2:])
	}
	return strings.Join(conditions, " AND "), arguments, nil
}

// loadPeople fills the search table with the given records. It creates the indexes afterwards, which is faster.
func (p *postgres) loadPeople(ctx context.Context, d data, indexes string, record func(i int) []byte) error {
	conn, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.CopyFrom(ctx, pgx.Identifier{"person"}, []string{"nhs", "family", "given", "gender", "birth", "postcode", "sounds", "body"},
		pgx.CopyFromSlice(len(d.keys), func(i int) ([]any, error) {
			person := d.persons[i]
			birth, err := time.Parse(time.DateOnly, person.BirthDate)
			return []any{d.keys[i], strings.ToLower(person.Family), strings.ToLower(person.Given[0]), person.Gender, birth, person.Postcode,
				index.PhoneticCodes(person.Family), record(i)}, err
		}))
	if err != nil {
		return err
	}
	for _, statement := range strings.Split(strings.TrimSpace(indexes+"VACUUM ANALYZE person"), "\n") {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// exactIndexes serve the designed look-ups.
const exactIndexes = `
CREATE INDEX person_family_birth ON person (family text_pattern_ops, birth)
CREATE INDEX person_birth_family ON person (birth, family text_pattern_ops)
CREATE INDEX person_birth_given ON person (birth, given, family text_pattern_ops)
CREATE INDEX person_postcode ON person (postcode)
`

// peopleIndexes also serve names that sound alike, and mistakes.
const peopleIndexes = exactIndexes + `CREATE INDEX person_sounds ON person USING gin (sounds)
CREATE INDEX person_family_trigrams ON person USING gin (family gin_trgm_ops)
`

// peopleSchema is the table that people are found in.
const peopleSchema = `
CREATE TABLE IF NOT EXISTS person (nhs text PRIMARY KEY, family text, given text, gender text, birth date, postcode text, sounds text[], body jsonb)
`

func (p *postgres) tracers(ctx context.Context, n int, t through) (clients []traceClient, closeAll func(), err error) {
	connections, closeAll, err := p.connections(ctx, n)
	for _, c := range connections {
		clients = append(clients, postgresTracer{c, t != throughIndex})
	}
	return clients, closeAll, err
}

func (p *postgres) updaters(ctx context.Context, n int, _ through) (clients []updateClient, closeAll func(), err error) {
	connections, closeAll, err := p.connections(ctx, n)
	for _, c := range connections {
		clients = append(clients, postgresTracer{c, false})
	}
	return clients, closeAll, err
}

func (c postgresTracer) update(ctx context.Context, change change) error {
	_, err := c.Exec(ctx, `UPDATE person SET family = $2, sounds = $3, body = $4 WHERE nhs = $1`,
		numberOf(change.person), strings.ToLower(change.person.Family), index.PhoneticCodes(change.person.Family), change.value)
	return err
}

func numberOf(p people.Person) string { return string(p.Number) }
