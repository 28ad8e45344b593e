package recordview

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/web"
)

// signInForm is the body of the page "sign-in".
type signInForm struct {
	Sandbox bool
	Problem string
	// Ended is set if the previous token is no longer valid.
	Ended bool
	// Roles are those to choose from, once a token turns out to have several.
	Roles []roleChoice
}

// roleChoice describes a role in words.
type roleChoice struct{ ID, Job, Organisation string }

// jobNames maps the last part of a role's code to words for it. Any other job is shown by that part.
var jobNames = map[string]string{
	"R0001": "Privacy officer", "R8000": "Clinical practitioner", "R8001": "Nurse", "R8002": "Nurse manager",
	"R8003": "Health professional", "R8004": "Healthcare student", "R8005": "Biomedical scientist",
	"R8006": "Medical secretary", "R8007": "Clinical coder", "R8008": "Administrative or clinical support",
	"R8009": "Receptionist", "R8010": "Clerical worker", "R8011": "Clerical manager", "R8012": "Information officer",
	"R8013": "Health records manager", "R8014": "Social worker", access.BackOfficeRole: "Back office",
	"R8016": "Midwife", "R8017": "Midwife manager", "R8024": "Bank staff",
}

func (v *view) roleChoices(r *http.Request, roles []access.UserRole) (all []roleChoice) {
	names := organisationNames{v.client(r, session{}), map[string]string{}}
	for _, role := range roles {
		code := role.Code[strings.LastIndexByte(role.Code, ':')+1:]
		all = append(all, roleChoice{role.ID, cmp.Or(jobNames[code], "Role") + " (" + code + ")", names.of(role.Organisation)})
	}
	return all
}

// clinicianPersona is a sandbox's default user.
const clinicianPersona = "user:clinician"

// endedURL is the redirect target when the API rejects the session's token.
const endedURL = signInPath + "?ended"

func (v *view) askToSignIn(w http.ResponseWriter, r *http.Request, status int, form signInForm) {
	form.Sandbox, form.Ended = v.Access == Sandbox, r.URL.Query().Has("ended")
	v.pages.Render(w, status, "sign-in", v.page(r, "Sign in", findPath, form))
}

// signInPage asks for a token, or for the role of a user who has not chosen one.
func (v *view) signInPage(w http.ResponseWriter, r *http.Request) {
	var form signInForm
	if s, _ := sessionOf(r); s.Undecided {
		form.Roles = v.roleChoices(r, rolesOf(v.userInfo(r, s.Token)))
	}
	v.askToSignIn(w, r, http.StatusOK, form)
}

func (v *view) userInfo(r *http.Request, token string) web.Response {
	return v.client(r, session{Token: token}).Do(web.Request{Target: "/oauth2/userinfo"})
}

func rolesOf(info web.Response) (roles []access.UserRole) {
	_ = json.Unmarshal([]byte(info.Get("nhsid_nrbac_roles").Raw), &roles) // absent for patients and in a sandbox
	return roles
}

// signIn handles the sign-in form, which supplies a token, a choice of role or, in a sandbox, a persona.
func (v *view) signIn(w http.ResponseWriter, r *http.Request) {
	var s session
	switch pasted := web.Token(r.PostFormValue("token")); {
	case v.Access == Sandbox && r.PostForm.Has("persona"):
		name, ok := clinicianPersona, false
		if number, isNumber := fhir.ReadNumber(r.PostFormValue("persona")); isNumber {
			name = "patient-access:" + string(number)
		}
		if s, ok = v.persona(w, r, name); !ok {
			return
		}
	case r.PostForm.Has("role"):
		s, _ = sessionOf(r)
	case pasted != "":
		s.Token = pasted
	default:
		v.askToSignIn(w, r, http.StatusBadRequest, signInForm{Problem: "That is not an access token. Paste the value of access_token."})
		return
	}
	info := v.userInfo(r, s.Token)
	if !info.OK() {
		problem := info.Reason()
		switch info.Status {
		case http.StatusUnauthorized:
			problem = "The token is invalid or has expired. Get a new one."
		case http.StatusForbidden:
			problem = "This is an application token. The record view needs the token of a healthcare worker or a patient."
		}
		v.askToSignIn(w, r, max(info.Status, http.StatusBadRequest), signInForm{Problem: problem})
		return
	}
	roles := rolesOf(info)
	chosen := slices.IndexFunc(roles, func(role access.UserRole) bool { return len(roles) == 1 || role.ID == r.PostFormValue("role") })
	s.User, s.Patient = "user "+info.Get("sub").Str, info.Get("nhs_number").Exists()
	s.Undecided = chosen < 0 && len(roles) > 1
	if expiry := info.Get("exp"); expiry.Exists() {
		s.Expires = time.Unix(expiry.Int(), 0).UTC()
	}
	switch {
	case s.Patient:
		s.User = "a patient"
	case chosen >= 0:
		s.Role, s.Organisation = roles[chosen].ID, roles[chosen].Organisation
		s.User += " at " + s.Organisation
		s.BackOffice = slices.Contains(strings.Split(roles[chosen].Code, ":"), access.BackOfficeRole)
	case v.Access == Sandbox: // its users have no roles that name an organisation
		caller, _ := access.PersonaCaller(clinicianPersona)
		s.Organisation = caller.Organisation
	}
	if !v.begin(w, r, &s) {
		return
	}
	if s.Undecided {
		v.askToSignIn(w, r, http.StatusOK, signInForm{Roles: v.roleChoices(r, roles)})
		return
	}
	http.Redirect(w, r, findPath, http.StatusSeeOther)
}

// persona returns a session for a sandbox persona. On failure it writes an error page.
func (v *view) persona(w http.ResponseWriter, r *http.Request, name string) (s session, ok bool) {
	resp := v.client(r, session{}).Do(web.Request{Method: http.MethodPost, Target: "/sandbox/v1/token", Body: `{"persona":"` + name + `"}`})
	if !resp.OK() {
		v.notice(w, r, resp.Status, web.Notice{Heading: "The sandbox could not issue a token", Text: resp.Reason(), Calls: []web.Response{resp}})
		return s, false
	}
	caller, _ := access.PersonaCaller(name)
	return session{Token: resp.Get("access_token").Str, Organisation: caller.Organisation, User: "a clinician at " + caller.Organisation}, true
}
