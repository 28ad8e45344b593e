package identity

import (
	"crypto/sha256"
	"fmt"

	"vertebra/api/framework/rest"
)

// stateParameter is returned by a preview. A request that repeats it applies only to what that preview showed.
const stateParameter = "preview-state"

// state identifies the records on which the plan depends. Every operation changes the version of its numbers' locks, and
// any other change of a patient changes the version of the Patient or of its list of merged numbers.
func (p *planner) state() string {
	sum := sha256.New()
	fmt.Fprintln(sum, p.op.Kind)
	for _, n := range p.seen {
		fmt.Fprintln(sum, n.Number, n.version, n.lockVersion, n.listVersion)
	}
	return fmt.Sprintf("%.16x", sum.Sum(nil))
}

// requireState rejects a plan that differs from a preview. previewed is empty if the request names none.
func (p *planner) requireState(previewed string) error {
	if previewed == "" || previewed == p.state() {
		return nil
	}
	return rest.Error(412, "conflict", "A record has changed since the preview: request a new preview")
}
