package props

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// These released properties have no hidden twin. The lists must never grow, because released nodes
// store every other name as a free property.
var (
	releasedWithEffect = strings.Fields(`n_val allow_mult last_write_wins notfound_ok basic_quorum sloppy_quorum read_repair
		r w rw dw dw_follows_w pr pw node_confirms require_context resolve datatype consistent`)
	releasedWithoutEffect = strings.Fields(`name active dvv_enabled sync_on_write precommit postcommit old_vclock young_vclock big_vclock
		small_vclock write_once stat_tracked chash_keyfun linkfun`)
)

// findUpgradeRisk says how a row of the schema would change what an older release has stored under
// the same name, or returns "".
func findUpgradeRisk(name string) string {
	if isHidden(name) {
		return findTwinRisk(name)
	}

	_, problem := normalizeRaw(normalizerFor(name), []byte(`[{"free":"value"}]`))
	switch {
	case schema[name].flags&noEffect == 0:
		return "a stored value would come into force"
	case problem != "":
		return "a stored value would be rejected"
	case visibleNames[hiddenTwins[name]] != name:
		return "it has no hidden twin in hiddenTwins and visibleNames"
	case name != ttlName && !slices.Contains(deferredNames, name):
		return "it is missing from deferredNames"
	}
	return ""
}

func findTwinRisk(name string) string {
	_, hasVisibleRow := schema[visibleNames[name]]
	switch {
	case !strings.HasPrefix(name, "cartwheel:"):
		return "users may have stored a value under this name"
	case !hasVisibleRow:
		return "its visible property has no row"
	}
	return ""
}

func TestNewPropertiesLeaveStoredValuesWithoutEffect(t *testing.T) {
	released := slices.Concat(releasedWithEffect, releasedWithoutEffect)
	for _, name := range slices.Sorted(maps.Keys(schema)) {
		if risk := findUpgradeRisk(name); risk != "" && !slices.Contains(released, name) {
			t.Errorf("the property %s would break an upgrade: %s; follow the recipe in schema.go", name, risk)
		}
	}
}

// Clients have stored these properties, and rely on their having no effect.
func TestRiakOnlyPropertiesGetNoEffect(t *testing.T) {
	for _, name := range releasedWithoutEffect {
		if hasEffect(name) {
			t.Errorf("a stored value of %s would come into force", name)
		}
	}
}

func TestPropertyWithOneRowIsAnUpgradeRisk(t *testing.T) {
	for want, addRow := range map[string]func(){
		"come into force": func() { define("test_frozen", boolean, "false", 0, nil) },
		"be rejected":     func() { define("test_frozen", boolean, "", noEffect, nil) },
		"no hidden twin":  func() { define("test_frozen", anyJSON, "", noEffect, nil) },
	} {
		addRow()
		risk := findUpgradeRisk("test_frozen")
		delete(schema, "test_frozen")

		if !strings.Contains(risk, want) {
			t.Errorf("the risk is %q, want %q", risk, want)
		}
	}
}
