package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// allowedRoles returns the sorted names of the roles that may call op.
func allowedRoles(op Operation) (roles []string) {
	for _, role := range slices.Sorted(maps.Keys(RoleOperations)) {
		if IsAllowed(role, op) {
			roles = append(roles, string(role))
		}
	}
	return roles
}

// roleTable returns one line per operation, so that a change of permissions or confirmations is easy to see in a diff.
func roleTable() []byte {
	var lines []string
	for _, ops := range RoleOperations {
		for _, op := range ops {
			method, url, _ := strings.Cut(op.Pattern(), " ")
			effect := "confirmation"
			if method == "GET" {
				effect = "read"
			} else if slices.Contains(WithoutConfirmation, op) {
				effect = "no confirmation"
			}
			lines = append(lines, fmt.Sprintf("%-32s %-4s  %-15s  %s\n", strings.TrimPrefix(url, Prefix), method, effect,
				strings.Join(allowedRoles(op), " ")))
		}
	}
	slices.Sort(lines)
	return []byte(strings.Join(slices.Compact(lines), ""))
}
