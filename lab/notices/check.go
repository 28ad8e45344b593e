package notices

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

// isAllowed reports whether a program under the MIT licence may link code under a licence. The MPL binds only the files
// of its own module.
func isAllowed(id string) bool {
	return slices.Contains([]string{
		"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "CC0-1.0", "GooglePatentsFile", "ISC", "MIT", "MPL-2.0", "Unlicense",
	}, id)
}

// minRecognised is the percentage of a licence file that must consist of known licences. The rest may be an
// introduction or a list of files.
const minRecognised = 75

// Check returns an error for each module that has no licence, an unknown one, or one that is not allowed.
func Check(modules []Module) error {
	var errs []error
	for _, m := range modules {
		licensed := false
		for name, text := range m.Files {
			found := licensecheck.Scan([]byte(text))
			for _, match := range found.Match {
				if !isAllowed(match.ID) {
					errs = append(errs, fmt.Errorf("%s: %s has the licence %s, which is not allowed", m.Path, name, match.ID))
				}
			}
			base := strings.ToLower(path.Base(name))
			if !strings.Contains(base, "licen") && !strings.HasPrefix(base, "copying") {
				continue
			}
			licensed = licensed || path.Dir(name) == "."
			if found.Percent < minRecognised {
				errs = append(errs, fmt.Errorf("%s: only %.0f%% of %s is a known licence", m.Path, found.Percent, name))
			}
		}
		if !licensed {
			errs = append(errs, fmt.Errorf("%s has no licence", m.Path))
		}
	}
	return errors.Join(errs...)
}
