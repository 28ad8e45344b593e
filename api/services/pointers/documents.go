package pointers

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The fields of a pointer's search document, by which the retrieval proxy finds the patient that a URL belongs to.
const (
	fieldURL       index.Field = 1
	fieldPatient   index.Field = 2
	fieldCustodian index.Field = 3
	fieldType      index.Field = 4
	// fieldPlace is the pointer's place in its producer's inventory.
	fieldPlace index.Field = 5
)

const (
	documentQuery = "pointers/document"
	// maxDocumentNumbers limits the NHS numbers, merged ones included, that may have pointers to one document.
	maxDocumentNumbers = 16
)

var documentProfile = &index.Profile{Number: uint8(record.Pointers), Name: "pointers", Composites: []index.Composite{
	{Number: 100 * uint16(record.Pointers), Parts: []index.Part{{Field: fieldURL}}},
	{Number: 100*uint16(record.Pointers) + 1, Parts: []index.Part{{Field: fieldPlace}}},
}}

func hashURL(url string) string {
	sum := sha256.Sum256([]byte(directory.CanonicalURL(url)))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// shortType omits the code system that nearly all pointer types have.
func shortType(kind string) string { return strings.TrimPrefix(kind, snomed) }

// write completes the write of a pointer with its attributes, its labels, its place in the inventory and, if it is
// current, a posting for each URL.
func (a attributes) write(w record.Write) record.Write {
	w.Attributes, w.Postings = a.encode(), a.labelled(w.Key, w.Body)
	custodian, _, _ := strings.Cut(strings.ToUpper(a.organisation), ".")
	d := make(index.Document, 0, 96).With(fieldPatient, string(w.Key.Subject)).With(fieldCustodian, custodian).
		With(fieldType, shortType(a.kind)).With(fieldPlace, inventoryPlace(ID(w.Key.Rest).Producer(), pointOf(w.Key.Subject)))
	if gjson.GetBytes(w.Body, "status").Str == "current" {
		gjson.GetBytes(w.Body, "content").ForEach(func(_, content gjson.Result) bool {
			if url := content.Get("attachment.url").Str; url != "" {
				d = d.With(fieldURL, hashURL(url))
			}
			return true
		})
	}
	w.Document = d
	for _, p := range documentProfile.Postings(d) {
		w.Postings = append(w.Postings, record.Posting(p))
	}
	return w
}

// URLBackfill returns the backfill that indexes the URLs of pointers from older releases.
func URLBackfill() service.Backfill {
	return service.Backfill{Name: "pointer-urls", Table: record.Pointers, Update: reindex}
}

// reindex returns the transaction that rebuilds a pointer's postings, and keeps its version and time.
func reindex(rec record.Record) (record.Subject, txn.Func) {
	return rec.Key.Subject, func(tx *txn.Tx) error {
		p, found, err := load(tx, rec.Key.Subject, ID(rec.Key.Rest))
		now := p.record
		if found {
			tx.Put(p.write(record.Write{Key: now.Key, Version: now.Version, Reindexes: now.Index, Body: bytes.Clone(now.Body)}))
		}
		return err
	}
}

type documentArgs struct {
	Hash       string   `json:"hash"`
	Custodians []string `json:"custodians"`
	Types      []string `json:"types"`
	// If set, AnyOf replaces the other fields: every pointer with one of these hashes matches. A node of an older release
	// ignores it, and finds nothing in its shards.
	AnyOf []string `json:"anyOf,omitempty"`
}

// makeDocumentQuery is the index.QueryMaker of documentQuery.
func makeDocumentQuery(encoded []byte) (*index.Query, error) {
	var args documentArgs
	if err := json.Unmarshal(encoded, &args); err != nil {
		return nil, err
	}
	return args.query(), nil
}

func (a documentArgs) query() *index.Query {
	encoded, _ := json.Marshal(a) // only strings
	hashes := a.AnyOf
	if len(hashes) == 0 {
		hashes = []string{a.Hash}
	}
	var byURL [][]index.Criterion
	for _, hash := range hashes {
		byURL = append(byURL, []index.Criterion{{Fields: []index.Field{fieldURL}, Op: index.Equal, Values: []string{hash}}})
	}
	return &index.Query{
		Profile: documentProfile, Limit: maxDocumentNumbers, Name: documentQuery, Args: encoded,
		Any: byURL,
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: strings.Clone(d.First(fieldPatient)), Score: 1}, len(a.AnyOf) > 0 ||
				slices.Contains(a.Custodians, d.First(fieldCustodian)) && slices.Contains(a.Types, d.First(fieldType))
		},
	}
}

// DocumentSubjects returns the NHS numbers whose pointers match a query, or none if there are too many. It reads the
// pointers linearizably, and is complete once URLBackfill has finished.
func DocumentSubjects(ctx context.Context, store service.Store, q service.DocumentQuery) ([]record.Subject, error) {
	args := documentArgs{Hash: hashURL(q.URL), Custodians: q.Custodians}
	err := store.Permissions(permissionAge)(ctx, PermissionKey(q.Application, q.Organisation).Subject, func(r record.Reader) error {
		requester, err := Authorise(r, Requester{Application: q.Application, ODS: q.Organisation})
		for _, kind := range requester.Types {
			args.Types = append(args.Types, shortType(kind))
		}
		return err
	})
	if service.Is[*RequestError](err) { // no type is permitted
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	found, err := store.SearchWithin(ctx, 0, args.query())
	if err != nil || found.TooMany {
		return nil, err
	}
	return subjectsOf(found), nil
}

// SubjectsOfURLs reports whether a current pointer of any type and custodian has one of the URLs, and returns the NHS
// numbers of such pointers. If there are too many, it returns only some.
func SubjectsOfURLs(ctx context.Context, store service.Store, urls []string) (_ []record.Subject, exists bool, _ error) {
	var args documentArgs
	for _, url := range urls {
		args.AnyOf = append(args.AnyOf, hashURL(url))
	}
	found, err := store.SearchWithin(ctx, 0, args.query())
	return subjectsOf(found), found.TooMany || len(found.Matches) > 0, err
}

func subjectsOf(found service.SearchResult) (subjects []record.Subject) {
	for _, m := range found.Matches {
		subjects = append(subjects, record.Subject(m.Subject))
	}
	slices.Sort(subjects)
	return subjects
}

// ReadRule returns the access rule for reading pointers, which also governs the documents behind them.
func ReadRule() access.Rule { return accessPolicy.Rule("ReadPointer") }
