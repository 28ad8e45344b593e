package ods

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/directory"
	"vertebra/storage/record"
)

var roleNames = map[string]string{
	directory.RolePractice:     "GP PRACTICE",
	directory.RoleCommissioner: "CLINICAL COMMISSIONING GROUP",
	directory.RoleCostCentre:   "PRESCRIBING COST CENTRE",
	directory.RolePharmacy:     "PHARMACY",
	directory.RoleTrust:        "NHS TRUST",
	directory.RoleSite:         "NHS TRUST SITE",
}

// object is a JSON object of a response.
type object map[string]any

// compact removes the empty fields of o and of the objects in it, and returns o.
func (o object) compact() object {
	maps.DeleteFunc(o, func(_ string, value any) bool {
		switch v := value.(type) {
		case object:
			return len(v.compact()) == 0
		case []object:
			for _, item := range v {
				item.compact()
			}
			return len(v) == 0
		}
		return value == ""
	})
	return o
}

func recordClass(primaryRole string) string {
	if primaryRole == directory.RoleSite {
		return "RC2"
	}
	return "RC1"
}

func status(inactive bool) string {
	if inactive {
		return "Inactive"
	}
	return "Active"
}

func dates(kind, start, end string) []object {
	if start == "" && end == "" {
		return nil
	}
	return []object{{"Type": kind, "Start": start, "End": end}}
}

func orgID(code string) object {
	return object{"root": "2.16.840.1.113883.2.1.3.2.4.18.48", "assigningAuthorityName": "HSCIC", "extension": code}
}

// renderOrganisation returns the full record. It reads the roles of related organisations from r.
func renderOrganisation(r record.Reader, o directory.Organisation, now time.Time) (_ object, err error) {
	target := func(code string) object {
		var other directory.Organisation
		if err == nil {
			other, err = directory.ReadOrganisation(r, code)
		}
		return object{"OrgId": orgID(code), "PrimaryRoleId": object{"id": other.PrimaryRole}}
	}
	period, state := dates("Operational", o.Opened, o.Closed), status(o.Inactive(now))
	roles := []object{{"id": o.PrimaryRole, "primaryRole": true, "Date": period, "Status": state}}
	if o.OtherRole != "" {
		roles = append(roles, object{"id": o.OtherRole, "Date": period, "Status": state})
	}
	var contacts, relationships, successions []object
	if o.Telephone != "" {
		contacts = []object{{"type": "tel", "value": o.Telephone}}
	}
	if p := o.Parent; p.Code != "" {
		relationships = []object{{"id": p.Type, "Status": status(directory.Passed(p.Left, directory.Day(now))),
			"Date": dates("Operational", p.Joined, p.Left), "Target": target(p.Code)}}
	}
	for _, s := range o.Successions {
		kind, other := "Successor", s.New
		if s.New == o.Code {
			kind, other = "Predecessor", s.Old
		}
		successions = append(successions, object{"Type": kind, "Date": dates("Legal", s.Date, ""), "Target": target(other)})
	}
	return object{
		"Name": o.Name, "Date": period, "Status": state, "LastChangeDate": o.Changed,
		"orgRecordClass": recordClass(o.PrimaryRole), "OrgId": orgID(o.Code),
		"GeoLoc": object{"Location": object{"AddrLn1": o.Lines[0], "AddrLn2": o.Lines[1], "AddrLn3": o.Lines[2],
			"Town": o.Town, "County": o.County, "PostCode": o.Postcode}},
		"Contacts": object{"Contact": contacts}, "Roles": object{"Role": roles},
		"Rels": object{"Rel": relationships}, "Succs": object{"Succ": successions},
	}.compact(), err
}

// renderMatch returns an organisation as a search lists it.
func renderMatch(o directory.Organisation, origin string, now time.Time) object {
	return object{
		"Name": o.Name, "OrgId": o.Code, "Status": status(o.Inactive(now)), "OrgRecordClass": recordClass(o.PrimaryRole),
		"PostCode": o.Postcode, "LastChangeDate": o.Changed, "PrimaryRoleId": o.PrimaryRole,
		"PrimaryRoleDescription": roleNames[o.PrimaryRole], "OrgLink": link(origin, o.Code),
	}.compact()
}

func link(origin, code string) string { return origin + prefix + "/organisations/" + code }

func renderRoles() (roles []object) {
	for _, id := range slices.Sorted(maps.Keys(roleNames)) {
		roles = append(roles, object{"id": id, "code": strings.TrimPrefix(id, "RO"), "displayName": roleNames[id],
			"primaryRole": strconv.FormatBool(id != directory.RolePractice)})
	}
	return roles
}
