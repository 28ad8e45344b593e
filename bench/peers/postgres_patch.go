package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"vertebra/api/fhir"
	"vertebra/index"
)

// patchTuning rewrites the loaded table with room in each page. An update that changes no indexed value then stays in
// its page and writes to no index (a HOT update).
const patchTuning = `
ALTER TABLE person SET (fillfactor = 70)
VACUUM FULL person`

// patchStatement replaces version $8 of a record, moves that version to the history and logs the access. It does
// nothing if the record has another version. The first six parameters are those of accessOf.
const patchStatement = `WITH changed AS (
	UPDATE person SET version = version + 1, body = $10,
		family = $11, sounds = $12, given = $13, gender = $14, birth = $15::text::date, postcode = $16
	WHERE nhs = $7 AND version = $8 RETURNING nhs),
kept AS (INSERT INTO person_history SELECT nhs, $8, now(), $9 FROM changed)
INSERT INTO access_log SELECT now(), $1, $2, $3, $4, $5, $6, nhs FROM changed`

const maxPatchBytes = 1 << 20

// patch serves a FHIR PATCH with optimistic locking: it reads the record, applies the patch, and commits one prepared
// statement. That takes two round trips, between which it holds no lock. Unlike Vertebra, it does not validate the
// Patient, recognise a repeated request ID or publish an event.
func (h patientHandler) patch(w http.ResponseWriter, r *http.Request) {
	ctx, number := context.WithoutCancel(r.Context()), r.PathValue("number")
	var version uint64
	var before []byte
	err := h.pool.QueryRow(ctx, `SELECT version, body FROM person WHERE nhs = $1`, number).Scan(&version, &before)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		http.NotFound(w, r)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	case r.Header.Get("If-Match") != fhir.ETag(version):
		http.Error(w, "If-Match is not the current version", http.StatusConflict)
		return
	}
	patient, err := applyPatch(before, http.MaxBytesReader(w, r.Body, maxPatchBytes))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	patient.Get("meta").Set("versionId", fhir.NewString(strconv.FormatUint(version+1, 10)))
	after, name := patient.JSON(), patient.Get("name").At(0)
	family, given := name.Get("family").Str(), name.Get("given").At(0).Str()
	tag, err := h.pool.Exec(ctx, patchStatement, append(accessOf(r, "patch"), number, version, before, after,
		strings.ToLower(family), index.PhoneticCodes(family), strings.ToLower(given), patient.Get("gender").Str(),
		patient.Get("birthDate").Str(), patient.Get("address").At(0).Get("postalCode").Str())...)
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case tag.RowsAffected() == 0:
		http.Error(w, "another request has changed the record", http.StatusConflict)
	default:
		w.Header().Set("ETag", fhir.ETag(version+1))
		respond(w, after)
	}
}

// applyPatch returns a record with the operations of a request body applied. It uses Vertebra's JSON code, so that both
// systems pay the same for it.
func applyPatch(record []byte, body io.Reader) (*fhir.Value, error) {
	text, readErr := io.ReadAll(body)
	req, parseErr := fhir.ParseJSON(text)
	patient, recordErr := fhir.ParseJSON(record)
	if err := errors.Join(readErr, parseErr, recordErr); err != nil {
		return nil, err
	}
	for _, item := range req.Get("patches").List() {
		path, _ := fhir.ParsePointer(item.Get("path").Str()) // empty if it is invalid
		o := fhir.PatchOperation{Op: fhir.PatchOp(item.Get("op").Str()), Path: path, Value: item.Get("value")}
		takesValue := o.Op == fhir.PatchAdd || o.Op == fhir.PatchReplace || o.Op == fhir.PatchTest
		complete := o.Op == fhir.PatchRemove || takesValue && o.Value != nil
		if !complete || len(path) == 0 || path[0] == "meta" {
			return nil, errors.New("invalid operation")
		}
		if len(path) == 2 && path[1] == "-" && patient.Get(path[0]) == nil {
			patient.Set(path[0], fhir.NewArray()) // FHIR omits empty lists
		}
		if err := o.Apply(patient); err != nil {
			return nil, err
		}
	}
	return patient, nil
}
