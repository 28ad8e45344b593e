package workloads

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

// BulkData is the base path of the bulk data service.
const BulkData = "/bulk-data/FHIR/R4"

// ExportPatients returns the kick-off for the Patient resources of "Patient" or "Group/ID". Each further parameter in
// query starts with an ampersand.
func ExportPatients(of, query string) call.Request {
	return call.New(http.MethodGet, BulkData+"/"+of+"/$export?_type=Patient"+query)
}

// StartExport sends a kick-off, and returns the request that polls the job.
func StartExport(send Sender, kickOff call.Request) (poll call.Request, err error) {
	resp := send(kickOff)
	if resp.Status != http.StatusAccepted {
		return poll, &StatusError{"a kick-off", resp}
	}
	return getBulk(resp.Header.Get("Content-Location")), nil
}

// getBulk returns a request for a URL without its host, since every node serves the path.
func getBulk(url string) call.Request {
	return call.Request{Method: http.MethodGet, Path: url[max(strings.Index(url, BulkData), 0):]}
}

// ReadExport visits each resource of a finished job, and checks the files against the counts in its manifest.
func ReadExport(send Sender, manifest []byte, visit func(resource []byte)) error {
	for _, file := range gjson.GetBytes(manifest, "output").Array() {
		body, err := send.ok("a file", getBulk(file.Get("url").Str))
		if err != nil {
			return err
		}
		if got, want := bytes.Count(body, []byte("\n")), int(file.Get("count").Int()); got != want {
			return fmt.Errorf("a file has %d lines, but its manifest lists %d", got, want)
		}
		for line := range bytes.Lines(body) {
			visit(line)
		}
	}
	return nil
}
