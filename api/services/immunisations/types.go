package immunisations

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// vaccineTypes maps each vaccine type to the sorted SNOMED CT codes of its target diseases.
type vaccineTypes map[string][]string

// builtInTypes holds the types of the national service.
var builtInTypes = vaccineTypes{
	"COVID": {"840539006"}, "FLU": {"6142004"}, "HPV": {"240532009"}, "RSV": {"55735004"},
	"SHINGLES": {"4740000"}, "PNEUMOCOCCAL": {"16814004"}, "PERTUSSIS": {"27836007"}, "ROTAVIRUS": {"186150001"},
	"MENACWY": {"23511006"}, "MENB": {"1354584007"}, "BCG": {"56717001"}, "HEPB": {"66071002"},
	"HIB": {"709410003"}, "HIBMENC": {"23511006", "709410003"},
	"MMR":  {"14189004", "36653000", "36989005"},
	"MMRV": {"14189004", "36653000", "36989005", "38907003"},
	"3IN1": {"397430003", "398102009", "76902006"},
	"4IN1": {"27836007", "397430003", "398102009", "76902006"},
	"6IN1": {"27836007", "397430003", "398102009", "66071002", "709410003", "76902006"},
}

const (
	// typesAge is how stale a node's list of types may be.
	typesAge = time.Second
	// The limits for added types.
	maxTypes    = 500
	maxDiseases = 20
)

var (
	typesKey = addedTypes.Key(record.ControlPrefix+"vaccine-types", "")
	typeName = regexp.MustCompile(`^[A-Z0-9][A-Z0-9_-]{0,31}$`)
)

// against returns the type that targets exactly these diseases, in any order, or "".
func (t vaccineTypes) against(diseases []string) string {
	diseases = slices.Compact(slices.Sorted(slices.Values(diseases)))
	for name, codes := range t {
		if slices.Equal(codes, diseases) {
			return name
		}
	}
	return ""
}

// addedTypes stores the vaccine types that operators have added, in one record.
var addedTypes = txn.Table[vaccineTypes]{ID: record.VaccineTypes}

// readTypes returns the built-in and the added types. The caller must not modify the result.
func readTypes(r record.Reader) (vaccineTypes, error) {
	added, _, err := addedTypes.Get(r, typesKey)
	if err != nil || len(added) == 0 {
		return builtInTypes, err
	}
	all := maps.Clone(builtInTypes)
	maps.Copy(all, added)
	return all, nil
}

// types returns all vaccine types, from data up to age old.
func (s *server) types(ctx context.Context, age time.Duration) (all vaccineTypes, err error) {
	err = s.env.Store.Within(age)(ctx, typesKey.Subject, func(r record.Reader) error {
		all, err = readTypes(r)
		return err
	})
	return all, err
}

// adminCalls returns the calls that list the vaccine types and add one. Both respond with the full list.
func (s *server) adminCalls() []service.AdminCall {
	return []service.AdminCall{
		{Pattern: "GET /admin/v1/vaccine-types", Handle: func(ctx context.Context, _ url.Values, _ io.Reader) (any, error) { return s.types(ctx, 0) }},
		{Pattern: "POST /admin/v1/vaccine-types", Handle: s.addType},
	}
}

func (s *server) addType(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var request struct {
		Type     string   `json:"type"`
		Diseases []string `json:"diseases"`
	}
	if err := service.DecodeOperation(body, &request); err != nil {
		return nil, err
	}
	bad := func(format string, a ...any) error {
		return &service.BadOperationError{Reason: fmt.Sprintf(format, a...)}
	}
	name := strings.ToUpper(strings.TrimSpace(request.Type))
	diseases := slices.Compact(slices.Sorted(slices.Values(request.Diseases)))
	if wrong := slices.IndexFunc(diseases, func(code string) bool { return !isSNOMED(code) }); wrong >= 0 {
		return nil, bad("%.40q is not a SNOMED code", diseases[wrong])
	}
	switch {
	case !typeName.MatchString(name):
		return nil, bad("the name of a vaccine type has 1 to 32 letters, digits, hyphens and underscores")
	case len(diseases) == 0 || len(diseases) > maxDiseases:
		return nil, bad("a vaccine type is against 1 to %d diseases", maxDiseases)
	}
	service.AdminAudit(ctx).SetTarget(name)
	err := s.env.Store.Update(ctx, typesKey.Subject, func(tx *txn.Tx) error {
		all, err := readTypes(tx)
		switch same := all.against(diseases); {
		case err != nil || same == name:
			return err
		case same != "":
			return bad("these diseases are the vaccine type %s", same)
		case all[name] != nil:
			return bad("the vaccine type %s has other diseases, and cannot be changed: records name it", name)
		case len(all) >= maxTypes:
			return bad("there are %d vaccine types, which is the limit", maxTypes)
		}
		added := maps.Clone(all)
		maps.DeleteFunc(added, func(name string, _ []string) bool { return builtInTypes[name] != nil })
		added[name] = diseases
		addedTypes.Put(tx, typesKey, added)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.types(ctx, 0)
}

// isSNOMED reports whether code is the id of a SNOMED concept: 6 to 18 digits, the first not 0, then
// the partition 00 or 10 and a Verhoeff check digit.
func isSNOMED(code string) bool {
	n := len(code)
	if n < 6 || n > 18 || code[0] == '0' || strings.Trim(code, "0123456789") != "" || code[n-3:n-1] != "00" && code[n-3:n-1] != "10" {
		return false
	}
	// Verhoeff: each digit is permuted once for every place to its right, and the product of all in the
	// dihedral group D5 is 0. The digits 0 to 4 are its rotations, 5 to 9 its reflections.
	permuted := [10]int{1, 5, 7, 6, 2, 8, 3, 0, 9, 4}
	product := 0
	for place := range n {
		digit := int(code[n-1-place] - '0')
		for range place % 8 {
			digit = permuted[digit]
		}
		if product < 5 {
			product = (product+digit)%5 + digit/5*5
		} else {
			product = (product-digit+10)%5 + (1-digit/5)*5
		}
	}
	return product == 0
}
