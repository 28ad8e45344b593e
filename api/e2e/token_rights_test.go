package e2e

import (
	"cmp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/tokens"
)

// Every healthcare worker's operation works with a token from the token endpoint, and no operation works because of a
// permission that only the worker's application has. TestRulesEveryModeAndScope requires a sample of each operation.
func TestEveryRightOfAWorkerCanBeGranted(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.CIS2)
	r.operate(t, "POST", "/admin/v1/permissions",
		map[string]any{"appId": "app-1", "odsCode": "A83008", "permissions": []string{"allow-all-pointer-types"}})
	r.operate(t, "POST", "/admin/v1/organisations", access.Organisation{ODS: "A83008", ASIDs: []string{"200000000115"}})
	signIn := func(s sample, scopes ...string) access.Caller {
		r.register(t, "app-1", append(scopes, apiScopes[access.HealthcareWorker]+s.api)...)
		claims := r.worker(p.issuer)
		claims["nhsid_nrbac_roles"] = []access.UserRole{{
			ID: "11", Organisation: "A83008", Activities: strings.Fields(s.activity),
			Code: "S8000:G8000:" + cmp.Or(map[string]string{"preferences": "R8010"}[s.table], access.BackOfficeRole),
		}}
		status, body := r.exchange(t, map[string]string{"subject_token": p.sign(t, "k1", claims)})
		id := access.TokenID(gjson.Get(body, "access_token").Str)
		c, found, err := tokens.Store{Cluster: r.cluster}.Token(t.Context(), id)
		if !found {
			t.Fatalf("%s: the sign-in got %d %s: %v", s.operation, status, body, err)
		}
		return c
	}
	for _, s := range samples() {
		if !strings.Contains(s.who, "W") {
			continue
		}
		alternative, _, _ := strings.Cut(s.scopes, " ")
		var granted, permissions []string
		for scope := range strings.SplitSeq(alternative, "+") {
			if forWorkers := access.WorkerScopes(scope); forWorkers != nil {
				granted, permissions = append(granted, forWorkers...), append(permissions, scope)
			} else {
				granted = append(granted, scope)
			}
		}
		if rejected, resp := r.refused(t, s, signIn(s, granted...)); rejected {
			t.Errorf("%s with the scopes %q: %s", s.operation, granted, resp)
		}
		if permissions == nil {
			continue
		}
		if rejected, resp := r.refused(t, s, signIn(s, permissions...)); rejected == (s.table == "identity") {
			t.Errorf("%s with the application's permissions %q: %s", s.operation, permissions, resp)
		}
	}
}
