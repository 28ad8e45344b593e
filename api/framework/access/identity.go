package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// Provider is a type of identity provider. It determines which claims are read from an ID token.
type Provider string

// The supported provider types.
const (
	// CIS2 authenticates healthcare workers and lists their roles.
	CIS2 Provider = "cis2"
	// NHSLogin authenticates patients.
	NHSLogin Provider = "nhs-login"
)

// ErrBadIssuer is wrapped by errors that reject an identity provider's registration.
var ErrBadIssuer = errors.New("access: cannot register the issuer")

// Issuer is a registered identity provider.
type Issuer struct {
	// Issuer must equal the iss claim exactly.
	Issuer   string   `json:"issuer"`
	Provider Provider `json:"provider"`
	// Audiences lists the accepted aud claims. If it is empty, aud must be the API key of the application that
	// exchanges the token.
	Audiences []string `json:"audiences,omitempty"`
	// Keys holds the provider's public JWKs. If it is empty, they are fetched from KeysURL, or else through OpenID
	// Connect discovery.
	Keys    []json.RawMessage `json:"keys,omitempty"`
	KeysURL string            `json:"keysUrl,omitempty"`
	// If set, RolesURL returns a healthcare worker's current roles. {user} is replaced by the user's ID.
	RolesURL string `json:"rolesUrl,omitempty"`
	// Since is when the provider was registered, which the registry sets. It is zero if release 0.10 registered it.
	Since time.Time `json:"since,omitzero"`
}

// Check returns an error if the issuer cannot be registered.
func (i Issuer) Check() error {
	reason := ""
	switch {
	case i.Issuer == "" || len(i.Issuer) > maxURLBytes:
		reason = fmt.Sprintf("its name must have 1 to %d bytes", maxURLBytes)
	case i.Provider != CIS2 && i.Provider != NHSLogin:
		reason = "the provider must be cis2 or nhs-login"
	case len(i.Keys) > maxKeys:
		reason = fmt.Sprintf("it may have at most %d keys", maxKeys)
	case len(i.Audiences) > maxListed:
		reason = fmt.Sprintf("it may have at most %d audiences", maxListed)
	case slices.Contains(i.Audiences, ""):
		reason = "an audience is empty"
	case len(i.Keys) > 0 && i.KeysURL != "":
		reason = "it may have keys or the URL of a key set, but not both"
	case len(i.Keys) == 0 && !IsKeysURL(i.Source()):
		reason = fmt.Sprintf("without keys, the issuer or its key set must be an https URL of at most %d bytes", maxURLBytes)
	case i.RolesURL != "" && (i.Provider != CIS2 || !IsKeysURL(i.RolesURLFor("0")) || !strings.Contains(i.RolesURL, userPlaceholder)):
		reason = "the URL of roles is only for cis2, and must be an https URL that contains " + userPlaceholder
	}
	if reason != "" {
		return fmt.Errorf("%w: %s", ErrBadIssuer, reason)
	}
	if err := checkKeys(i.Keys, providerAlgorithms()...); err != nil {
		return fmt.Errorf("%w: %w", ErrBadIssuer, err)
	}
	return nil
}

// UsesDiscovery reports whether the keys are located through OpenID Connect discovery.
func (i Issuer) UsesDiscovery() bool { return len(i.Keys) == 0 && i.KeysURL == "" }

// Source returns the URL of the key set or discovery document, or "" if the keys are configured directly.
func (i Issuer) Source() string {
	switch {
	case len(i.Keys) > 0:
		return ""
	case i.KeysURL != "":
		return i.KeysURL
	}
	return strings.TrimRight(i.Issuer, "/") + "/.well-known/openid-configuration"
}

// Identity is a well-formed ID token. Its contents are untrusted until Verify succeeds.
type Identity struct {
	// Issuer is the iss claim, and KeyID the kid header.
	Issuer, KeyID string
	token         signedToken
}

func subjectError(status int, description string) *TokenError {
	return &TokenError{status, "invalid_request", description + " in subject_token JWT"}
}

func invalidSubject(what, why string) *TokenError {
	return &TokenError{400, "invalid_request", "Invalid '" + what + "' claim in subject_token JWT - " + why}
}

func malformedSubject() *TokenError { return invalidRequest("Malformed JWT in subject_token") }

// noKeys returns the error for published keys that could not be fetched.
func noKeys(of string) *TokenError {
	return &TokenError{403, codeNoKeys, "The JWKS endpoint, for your " + of + " can't be reached"}
}

// codeNoKeys is the error code for having no key with which to verify a signature.
const codeNoKeys = "public_key error"

// ParseIdentity parses an ID token and makes the checks that need only the token and the time. It is as strict as
// [ParseAssertion], and checks in the same order.
func ParseIdentity(text string, now time.Time) (Identity, error) {
	token, ok := parseSigned(text)
	if !ok {
		return Identity{}, malformedSubject()
	}
	header, claims := token.header, token.claims
	expires, state := expiry(claims.Get("exp"))
	typ := header.Get("typ")
	switch {
	case !slices.Contains(providerAlgorithms(), token.algorithm()):
		return Identity{}, invalidRequest("Invalid 'alg' header in subject_token JWT - unsupported JWT algorithm - must be 'RS256' or 'RS512'")
	case state == isInteger && !expires.After(now):
		return Identity{}, invalidSubject("exp", "JWT has expired")
	case header.Get("kid").Str() == "":
		return Identity{}, subjectError(400, "Missing 'kid' header")
	case typ != nil && typ.Str() != "JWT":
		return Identity{}, invalidRequest("Invalid 'typ' header in subject_token JWT - must be 'JWT'")
	case state == isMissing:
		return Identity{}, subjectError(400, "Missing 'exp' claim")
	case state != isInteger:
		return Identity{}, invalidSubject("exp", "must be an integer")
	case claims.Get("iss").Str() == "":
		return Identity{}, subjectError(400, "Missing or non-matching 'iss' claim")
	case header.Get("crit") != nil:
		return Identity{}, malformedSubject()
	}
	if early := token.checkNotBefore(now); early != "" {
		return Identity{}, invalidSubject("nbf", early)
	}
	return Identity{Issuer: claims.Get("iss").Str(), KeyID: header.Get("kid").Str(), token: token}, nil
}

// Verify checks that the issuer signed the token for the application. found is false if the issuer is not registered.
func (i Identity) Verify(issuer Issuer, found bool, app Client) error {
	if !found {
		return subjectError(401, "Missing or non-matching 'iss' claim")
	}
	if len(issuer.Keys) == 0 {
		return noKeys("subject_token")
	}
	key, known := findKey(issuer.Keys, i.KeyID, i.token.algorithm())
	if !known {
		return &TokenError{401, "invalid_request", "Invalid 'kid' header in subject_token JWT - no matching public key"}
	}
	if !i.token.signedBy(key) {
		return malformedSubject()
	}
	meant := issuer.Audiences
	if len(meant) == 0 {
		meant = []string{app.APIKey}
	}
	if !i.token.hasAudience(func(aud string) bool { return slices.Contains(meant, aud) }) {
		return subjectError(401, "Missing or invalid 'aud' claim")
	}
	return nil
}

// Caller returns the user of a verified token, with the application's scopes for that kind of user. It fails if the
// application has no such scope. It calls verify only for a composite token.
func (i Identity) Caller(issuer Issuer, app Client, verify ActorFunc) (Caller, error) {
	read := i.worker
	if issuer.Provider == NHSLogin {
		read = i.patient
	}
	c, err := read(app)
	if err == nil && c.Mode == Patient {
		c, err = i.withActor(c, verify)
	}
	if err == nil && len(c.Scopes) == 0 {
		err = &TokenError{401, "unauthorized_client",
			"you have tried to request authorization but your application is not configured to use this authorization grant type"}
	}
	c.Application, c.Certificate, c.Attributes = app.APIKey, app.certificate, app.Attributes
	c.Credential = app.credential
	return c, err
}

// patient reads an NHS login ID token. The services check its vector of trust again, against the values that they
// accept.
func (i Identity) patient(app Client) (Caller, error) {
	claims := i.token.claims
	number, ok := fhir.ParseNumber(claims.Get("nhs_number").Str())
	switch {
	case claims.Get("identity_proofing_level").Str() != "P9":
		return Caller{}, invalidSubject("identity_proofing_level", "must be 'P9'")
	case !strings.HasPrefix(claims.Get("vot").Str(), "P9.") || len(claims.Get("vot").Str()) > maxNameBytes:
		return Caller{}, invalidSubject("vot", "must be a vector of trust of level P9")
	case !ok:
		return Caller{}, invalidSubject("nhs_number", "must be an NHS number")
	}
	return Caller{Mode: Patient, Patient: string(number), IdentityProofing: claims.Get("vot").Str(), Scopes: scopesOf(app, scopePatient)}, nil
}

// UserRole is a healthcare worker's role, in the format of the userinfo response.
type UserRole struct {
	// ID is the value by which the NHSD-Session-URID header selects the role.
	ID string `json:"person_roleid"`
	// PersonOrganisation is person_orgid, Organisation the ODS code.
	PersonOrganisation string `json:"person_orgid,omitempty"`
	Organisation       string `json:"org_code"`
	// Code is the role code, such as S8000:G8000:R8000.
	Code string `json:"role_code"`
	// Activities holds activity codes, such as B0570.
	Activities []string `json:"activity_codes"`
}

// job is the last part of the role's code, such as R8000.
func (r UserRole) job() string { return r.Code[strings.LastIndexByte(r.Code, ':')+1:] }

var (
	roleForm     = regexp.MustCompile(`^[A-Z]\d{4}:[A-Z]\d{4}:[A-Z]\d{4}$`)
	activityForm = regexp.MustCompile(`^[A-Z]\d{4}$`)
	digitsForm   = regexp.MustCompile(`^[0-9]{1,20}$`)
	orgForm      = regexp.MustCompile(`^[A-Z0-9]{1,20}$`)
)

// user is the id of the token's healthcare worker.
func (i Identity) user() string {
	return cmp.Or(i.token.claims.Get("nhsid_useruid").Str(), i.token.claims.Get("sub").Str())
}

// worker reads the user and roles from a CIS2 ID token. It skips malformed roles, and fails if none is left.
func (i Identity) worker(app Client) (Caller, error) {
	claims, user := i.token.claims, i.user()
	prefixes := []string{scopeAAL2}
	switch level := claims.Get("authentication_assurance_level"); {
	case user == "" || len(user) > maxNameBytes:
		return Caller{}, invalidSubject("nhsid_useruid", "must be the id of a user")
	case level == nil || level.Text != "2" && level.Text != "3":
		return Caller{}, invalidSubject("authentication_assurance_level", "must be 2 or 3")
	case level.Text == "3":
		prefixes = append(prefixes, scopeAAL3, backOfficePrefix)
	}
	c := Caller{Mode: HealthcareWorker, User: user, Scopes: scopesOf(app, prefixes...)}
	if c = c.withRoles(readRoles(claims)); c.Roleless {
		return Caller{}, invalidSubject(claimRoles, "must have a role")
	}
	return c, nil
}

// withRoles returns c with its roles replaced.
func (c Caller) withRoles(roles []UserRole) Caller {
	c.UserRoles, c.RoleIDs, c.Roleless = roles, nil, len(roles) == 0
	for _, role := range roles {
		c.RoleIDs = append(c.RoleIDs, role.ID)
	}
	return c
}

// readRoles returns the distinct, well-formed roles in a userinfo response or an ID token.
func readRoles(info *fhir.Value) (roles []UserRole) {
	for _, r := range info.Get(claimRoles).List() {
		role := UserRole{ID: r.Get("person_roleid").Str(), PersonOrganisation: r.Get("person_orgid").Str(),
			Organisation: r.Get("org_code").Str(), Code: r.Get("role_code").Str()}
		for _, activity := range r.Get("activity_codes").List() {
			if activityForm.MatchString(activity.Str()) && len(role.Activities) < maxListed {
				role.Activities = append(role.Activities, activity.Str())
			}
		}
		ok := digitsForm.MatchString(role.ID) && orgForm.MatchString(role.Organisation) && roleForm.MatchString(role.Code) &&
			len(role.PersonOrganisation) <= maxNameBytes
		if ok && len(roles) < maxListed && !slices.ContainsFunc(roles, func(had UserRole) bool { return had.ID == role.ID }) {
			roles = append(roles, role)
		}
	}
	return roles
}

// checkedElsewhere reports whether the caller's roles come from a gateway or the sandbox rather than an identity
// provider. It is false for a user with no roles left.
func (c Caller) checkedElsewhere() bool { return len(c.UserRoles) == 0 && !c.Roleless }

// InRole returns the caller acting in the role with the given ID, which may be empty if the user has only one role. If
// no role matches, the result is Roleless and has no role codes, activities or organisation. Each service rejects such
// a caller with its own error.
func (c Caller) InRole(id string) Caller {
	if c.checkedElsewhere() {
		return c // the roles are as the gateway or the sandbox gave them
	}
	c.Roles, c.Activities, c.Organisation, c.Roleless = nil, nil, "", true
	for _, role := range c.UserRoles {
		if role.ID == id || id == "" && len(c.UserRoles) == 1 {
			c.Roles, c.Activities, c.Organisation, c.Roleless = []string{role.job()}, role.Activities, role.Organisation, false
		}
	}
	return c
}

// InRoleCode is like InRole, for services whose clients send a role code such as S8000:G8000:R8000 or R8000. Among matching
// roles it prefers one at the given organisation.
func (c Caller) InRoleCode(code, organisation string) Caller {
	if c.checkedElsewhere() {
		return c
	}
	var id string
	for _, role := range c.UserRoles {
		if fits := len(c.UserRoles) == 1 || code != "" && (role.Code == code || role.job() == code); fits && (id == "" || role.Organisation == organisation) {
			id = role.ID
		}
	}
	if c = c.InRole(id); !c.Roleless {
		c.RoleIDs = []string{id}
	}
	return c
}

// OtherOrganisation is the error text to use when ActsFor returns false.
const OtherOrganisation = "The NHSD-End-User-Organisation-ODS header names another organisation than that of your role"

// ActsFor returns the ODS code and extension of the organisation that the caller acts for, given those in the request
// headers. A user from an identity provider always acts for the role's organisation: the headers are optional, and ok
// is false if they name another. For other callers, the headers decide.
func (c Caller) ActsFor(ods, extension string) (organisation, its string, ok bool) {
	if c.checkedElsewhere() {
		return ods, extension, true
	}
	return c.Organisation, "", (ods == "" || ods == c.Organisation) && extension == ""
}

// HasActivity reports whether the caller's role has one of the activities. It is true if a gateway or the sandbox checked the
// roles, because their activities are unknown. It is always false for a user with no roles left.
func (c Caller) HasActivity(activities ...string) bool {
	switch {
	case c.Roleless && len(c.UserRoles) == 0:
		return false
	case c.checkedElsewhere(), len(activities) == 0:
		return true
	}
	return slices.ContainsFunc(c.Activities, func(a string) bool { return slices.Contains(activities, a) })
}
