package propsync

import (
	"context"
	"errors"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// openInRing makes the ring list the consistent type that c asks for. It does nothing if c asks for no such type, or if the
// type is already open. Unless it fails, the type exists on this node afterwards, and c can be applied like any later change.
func (s *Service) openInRing(ctx context.Context, c props.Change) error {
	set := s.Props.Set()
	n, needed, err := c.NeedsRingEntry(set)
	if !needed || err != nil {
		return err
	}
	if err := c.Check(set); err != nil {
		return err
	}
	typ, _, _ := c.Target()
	err = s.CreateConsistentType(ctx, typ, n)
	if inUse, ok := errors.AsType[membership.NameInUseError](err); ok {
		// Learn the existing type, so that the client gets the same error as from a member that knows the type.
		if !s.Props.Set().HasType(typ) {
			err = errors.Join(err, s.FetchFrom(ctx, inUse.Member))
		}
		if invalid := c.Check(s.Props.Set()); invalid != nil {
			return invalid
		}
	}
	switch {
	case errors.Is(err, ring.ErrTooManyConsistentTypes):
		return limitError{err.Error(), props.ErrFull}
	case err != nil:
		return cannotCreate(typ, err.Error())
	}
	return nil
}

// createBuiltInConsistentType applies the change c that creates the built-in consistent type. It leaves an ordinary type
// with that name unchanged.
func (s *Service) createBuiltInConsistentType(ctx context.Context, c props.Change) error {
	_, err := s.saveAndPush(ctx, c)
	if _, isOrdinary := errors.AsType[*props.InvalidError](err); isOrdinary {
		return nil
	}
	return err
}
