package process

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
)

// WriteConfig writes the configuration for a process role as JSON. Only the current user can read the file.
func WriteConfig(role, path string, cfg any) error {
	data, err := json.MarshalIndent(cfg, "", "  ")
	if err == nil {
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("%s configuration: %w", role, err)
	}
	return nil
}

// CommandWithConfig writes cfg to path and returns a command that runs this binary in the given role with that
// configuration.
func CommandWithConfig(role, path string, cfg any) (*exec.Cmd, error) {
	if err := WriteConfig(role, path, cfg); err != nil {
		return nil, err
	}
	return NewCommand(role, path), nil
}

// ReadConfig reads a configuration that WriteConfig wrote. The role is used only in error messages.
func ReadConfig[T any](role, path string) (T, error) {
	var cfg T
	data, err := os.ReadFile(path)
	if err != nil {
		return cfg, fmt.Errorf("%s configuration: %w", role, err)
	}
	if err := json.Unmarshal(data, &cfg); err != nil {
		return cfg, fmt.Errorf("%s configuration %s: %w", role, path, err)
	}
	return cfg, nil
}
