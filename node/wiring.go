package node

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cartwheel/internal/cluster"
)

// wiring lists what the node has given to its components. Many components accept a nil dependency,
// because tests and other programs use them alone. In a node, that would silently turn off a
// safeguard: without a Grace, for example, a deleted value can come back.
type wiring []wiredConfig

type wiredConfig struct {
	config   any      // a struct, or a pointer to one
	optional []string // the fields that may be nil
}

// wire returns config, and keeps the node from starting if an exported function, pointer or
// interface in config is nil and not optional. If config is a pointer, later steps of New may
// still fill it in. Only New and joinCluster may call wire.
func wire[C any](n *Node, config C, optional ...string) C {
	n.wiring = append(n.wiring, wiredConfig{config, optional})
	return config
}

// check returns an error that names all missing dependencies.
func (w *wiring) check() error {
	var missing []string
	for _, c := range *w {
		missing = append(missing, c.findMissing()...)
	}

	if len(missing) > 0 {
		return fmt.Errorf("the node has not set %s; this is a bug in Cartwheel", strings.Join(missing, ", "))
	}
	return nil
}

func (c wiredConfig) findMissing() (names []string) {
	config := reflect.Indirect(reflect.ValueOf(c.config))
	for field, value := range config.Fields() {
		isRequired := field.IsExported() && !slices.Contains(c.optional, field.Name)
		if isRequired && isNilDependency(value) {
			names = append(names, config.Type().String()+"."+field.Name)
		}
	}
	return names
}

// isNilDependency is also true for an interface that holds a nil pointer, which results from
// passing on a component before it has been created.
func isNilDependency(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Func, reflect.Pointer:
		return v.IsNil()
	case reflect.Struct:
		return v.Type() == reflect.TypeFor[cluster.Clock]() && v.IsZero()
	case reflect.Interface:
		return v.IsNil() || isNilDependency(v.Elem())
	}
	return false
}
