package care

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"vertebra/bench/call"
)

const deathsPath = "/civil-registration/v1/deaths"

// Death is a registration. Number, Gender and Postcode may be empty.
type Death struct {
	Registration                                       uint64
	Number, Family, Given, Gender, BirthDate, Postcode string
	// Died is the day, and Registered the time of the first event.
	Died       string
	Registered time.Time
}

// registrars is the number of applications that share the registrations, to stay within each one's rate limit.
const registrars = 64

// Register returns the request that registers the death.
func (d Death) Register() call.Request {
	return d.event("deathRegistered", fmt.Sprintf(`"deathRegistrationTime":%q`, d.Registered.UTC().Format(time.RFC3339)))
}

// Cancel returns the request that cancels the registration, dated one second later.
func (d Death) Cancel() call.Request {
	return d.event("deathRegistrationUpdated",
		fmt.Sprintf(`"deathRegistrationUpdateReason":"cancelled","recordUpdateTime":%q`, d.Registered.Add(time.Second).UTC().Format(time.RFC3339)))
}

// Read returns the request that reads the registration. The client must be a back-office user.
func (d Death) Read() call.Request {
	r := call.New(http.MethodGet, fmt.Sprint(deathsPath, "/", d.Registration))
	r.Header.Set("Nhsd-Application-Id", fmt.Sprint("back-office-", d.Registration%registrars))
	return r
}

func (d Death) event(kind, when string) call.Request {
	sex, more := cmp.Or(map[string]string{"male": "Male", "female": "Female"}[d.Gender], "Indeterminate"), ""
	if d.Number != "" {
		more = fmt.Sprintf(`,"nhsNumber":%q`, d.Number)
	}
	if d.Postcode != "" {
		more += fmt.Sprintf(`,"address":[{"postalCode":%q}]`, d.Postcode)
	}
	r := request(fmt.Sprint("registrar-", d.Registration%registrars), "deaths:register", http.MethodPost, deathsPath,
		`{"jti":"%[1]s-%[2]d","events":{"https://vocab.account.gov.uk/v1/%[1]s":{"deathRegistration":"urn:fdc:gro.gov.uk:2023:death:%[2]d",%[3]s,`+
			`"deathDate":{"value":%[4]q},"subject":{"name":[{"nameParts":[{"type":"GivenName","value":%[5]q},{"type":"FamilyName","value":%[6]q}]}],`+
			`"sex":[%[7]q],"birthDate":[{"value":%[8]q}]%[9]s}}}}`,
		kind, d.Registration, when, d.Died, d.Given, d.Family, sex, d.BirthDate, more)
	r.Caller = call.Registrar(d.Registration)
	return r
}
