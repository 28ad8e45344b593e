package deploy

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

const patientsPath = "/personal-demographics/FHIR/R4/Patient/"

// errUnavailable is the error for the status 503.
var errUnavailable = errors.New("service unavailable")

// plainClient returns a client for requests that are retried if they time out.
func plainClient() *http.Client {
	return &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
}

// send sends one request with headers of the form "Name: value". Any status other than 200 is an error.
func send(client *http.Client, method, url, body string, headers ...string) (*http.Response, string, error) {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	id := make([]byte, 15)
	rand.Read(id)
	x := fmt.Sprintf("%x", id)
	request.Header.Set("X-Request-ID", x[:8]+"-"+x[8:12]+"-4"+x[12:15]+"-8"+x[15:18]+"-"+x[18:])
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusServiceUnavailable:
		err = fmt.Errorf("%s %s: %w: %s", method, url, errUnavailable, text)
	default:
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return response, string(text), err
}

// emailAt returns the email address that a patient has in a version of the record.
func emailAt(version int) string { return fmt.Sprintf("version%d@example.com", version) }

// writePatients writes synthetic patients to a file for vertebra load, and returns their NHS numbers.
func writePatients(t *testing.T, file string, count int) (numbers []string) {
	var lines []byte
	for stem := 999000000; len(numbers) < count; stem++ {
		sum := 0
		for i, digit := range fmt.Sprint(stem) {
			sum += int(digit-'0') * (10 - i)
		}
		if checkDigit := (11 - sum%11) % 11; checkDigit < 10 {
			number := fmt.Sprintf("%d%d", stem, checkDigit)
			numbers = append(numbers, number)
			lines = fmt.Appendf(lines, `{"resourceType":"Patient","id":%q,"gender":"female","birthDate":"1980-02-03",`+
				`"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%[1]q}],`+
				`"name":[{"use":"usual","family":"Achterberg","given":["Noor"]}],`+
				`"telecom":[{"id":"T1","system":"email","use":"home","value":%q,"period":{"start":"2020-01-01"}}]}`+"\n",
				number, emailAt(1))
		}
	}
	check(t, os.WriteFile(file, lines, 0o600))
	return numbers
}
