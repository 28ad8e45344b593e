package demographics

import (
	"context"
	"strconv"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record/prefetch"
)

// ReadPatientVersion implements vertebrav1.DemographicsServer. It runs as the operation ReadPatient. It serves no past
// version, which could hold an address that has since been restricted.
func (s *server) ReadPatientVersion(
	ctx context.Context, r *vertebrav1.ReadPatientVersionRequest,
) (*httpbody.HttpBody, error) {
	read := service.Operation{Name: OpRetrieve.name(), Admit: s.admission(ctx, OpRetrieve, r.GetNhsNumber(), nil)}
	return s.env.Server.Serve(ctx, read, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		resp, err := c.ReadPatient(prefetch.With(ctx, readHint), fhir.Number(r.GetNhsNumber()), ReadSurvivor)
		if err == nil && r.GetVersion() != strconv.FormatUint(resp.Version, 10) {
			return fhir.Response{}, issues.NewIssue(issues.CodeResourceNotFound,
				"This is not the current version of the Patient, and past versions are not served")
		}
		return resp, err
	})
}
