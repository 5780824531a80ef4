// Package powerctl opens a node's power controller, verifies that it belongs to the node, and adapts it for drills.
package powerctl

import (
	"context"
	"errors"

	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/power"
)

// Open opens the power controller of a node. It does not contact the controller.
func Open(node string, settings *config.Power) (power.Switch, error) {
	sw, err := settings.Switch()
	if err != nil {
		return nil, usererr.Usagef("invalid power controller settings for %s: %w", node, err)
	}
	return sw, nil
}

// PasswordEnvVars returns the names of the environment variables that hold power controller passwords.
func PasswordEnvVars(c *config.Config) (names []string) {
	for _, n := range c.Nodes {
		if n.Power != nil && n.Power.PasswordEnv != "" {
			names = append(names, n.Power.PasswordEnv)
		}
	}
	return names
}

// AsChaosSwitch returns a power controller as a chaos.PowerSwitch.
func AsChaosSwitch(sw power.Switch) chaos.PowerSwitch { return adapter{controller: sw} }

type adapter struct{ controller power.Switch }

// Powered reports whether the node is powered on.
func (a adapter) Powered(ctx context.Context) (bool, error) {
	state, err := a.controller.Read(ctx)
	return state.On, err
}

// Switch powers the node on or off. An error that proves that the controller did not act is a *chaos.RejectedError.
func (a adapter) Switch(ctx context.Context, on bool) error {
	err := a.controller.Set(ctx, on)
	if failed, ok := errors.AsType[*power.Error](err); ok && !failed.Unsure {
		return &chaos.RejectedError{Err: err}
	}
	return err
}
