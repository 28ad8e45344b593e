package system

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/client"
	"vertebra/bench/meter"
	"vertebra/lab/testenv"
)

// A hundred simultaneous reads of a record with 10,000 resources and nearly 16 MiB stay within the smallest usual budget.
func TestLargeRecordsStayWithinTheMemoryBudget(t *testing.T) {
	testenv.RequireLong(t)
	if runtime.GOOS != "linux" {
		t.Skip("the peak memory of a process is known only on Linux")
	}
	const number, budget, resources = "9993997404", 512 << 20, 10_000
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--memory", "512MiB")
	post := func(path, body string) gjson.Result {
		resp := resultOf(http.Post(p.base()+path, "application/json", strings.NewReader(body))).must(t)
		defer resp.Body.Close()
		return gjson.ParseBytes(resultOf(io.ReadAll(resp.Body)).must(t))
	}
	post("/sandbox/v1/seed", `{"seed":{"mailboxes":"fixtures","patients":[{"resource":{"resourceType":"Patient","id":"`+number+`",
		"name":[{"use":"usual","family":"Quincey","given":["Ann"]}],"gender":"female","birthDate":"1984-03-02"}}]}}`)
	token := post("/sandbox/v1/token", `{"persona":"patient-access:`+number+`"}`).Get("access_token").Str

	var file bytes.Buffer
	for i := range resources - 1 {
		fmt.Fprintf(&file, `{"resourceType":"Observation","identifier":[{"value":"%d"}],"status":"final","code":{"text":%q},`+
			`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},"effectiveDateTime":"2025-01-01"}`+"\n",
			i, strings.Repeat("pulse ", 180)+"rate", number)
	}
	mailbox := connectClient(t, client.Config{Endpoints: []string{p.base()}}).Mailbox("X26ABC1", "password", "TestKey")
	resultOf(mailbox.Send(t.Context(), "X26HC038", "DSP_SUBMISSION", file.Bytes())).must(t)

	// read returns the status, the total and the size of the whole record.
	read := func() (status int, total, size int64) {
		req, _ := http.NewRequestWithContext(t.Context(), "GET", p.base()+"/patient-record/FHIR/R4/Patient/"+number+"/$everything", nil)
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "X-Request-Id": {uuid.NewString()}, "X-Sync-Wait": {"29"}}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, 0, 0
		}
		defer resp.Body.Close()
		head, _ := io.ReadAll(io.LimitReader(resp.Body, 200))
		size, _ = io.Copy(io.Discard, resp.Body)
		return resp.StatusCode, gjson.GetBytes(head, "total").Int(), size
	}
	awaitLong(t, "the submission's report arrives", func() bool {
		for _, err := range mailbox.Inbox(t.Context(), "DSP_SUBMISSION_REPORT") {
			return err == nil
		}
		return false
	})
	_, total, size := read()
	if total != resources {
		t.Fatalf("the record has %d resources, want %d", total, resources)
	}
	before := meter.PeakMemory(p.PID())
	statuses := make([]int, 100)
	var readers sync.WaitGroup
	for i := range statuses {
		readers.Go(func() { statuses[i], _, _ = read() })
	}
	readers.Wait()
	counts := map[int]int{}
	for _, status := range statuses {
		counts[status]++
	}
	peak := meter.PeakMemory(p.PID())
	t.Logf("responses of %d MiB, by status: %v; peak memory %d MiB, and %d MiB before", size>>20, counts, peak>>20, before>>20)
	// A slow machine may run out of time for some, and then asks their clients to retry.
	if peak > budget || counts[200] == 0 || counts[200]+counts[429]+counts[503] != len(statuses) {
		t.Errorf("peak memory %d MiB, and statuses %v", peak>>20, counts)
	}
}
