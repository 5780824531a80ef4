package power

import (
	"encoding/json"

	"github.com/stmcginnis/gofish/schemas"
)

// The types in this file have only the properties that vipctl uses. With gofish's types, a resource is unreadable if any of
// its properties deviates from the Redfish schema.

// redfishSystem is a ComputerSystem resource.
type redfishSystem struct {
	ID           string             `json:"Id"`
	UUID         string             `json:"UUID"`
	SerialNumber string             `json:"SerialNumber"`
	HostName     string             `json:"HostName"`
	PowerState   schemas.PowerState `json:"PowerState"`
	Actions      struct {
		Reset struct {
			Target     string              `json:"target"`
			Types      []schemas.ResetType `json:"ResetType@Redfish.AllowableValues"`
			ActionInfo string              `json:"@Redfish.ActionInfo"`
		} `json:"#ComputerSystem.Reset"`
	} `json:"Actions"`
}

// redfishActionInfo is an ActionInfo resource, which describes the parameters of an action.
type redfishActionInfo struct {
	Parameters []struct {
		Name            string          `json:"Name"`
		AllowableValues json.RawMessage `json:"AllowableValues"`
	} `json:"Parameters"`
}

// readResetTypes returns the reset types that the system or its ActionInfo resource lists. Both lists are optional, so
// an unreadable list counts as absent.
func (s *redfishSystem) readResetTypes(client schemas.Client) []schemas.ResetType {
	reset := s.Actions.Reset
	if len(reset.Types) > 0 || reset.ActionInfo == "" {
		return reset.Types
	}
	info, err := getResource[redfishActionInfo](client, reset.ActionInfo)
	if err != nil {
		return nil
	}
	for _, parameter := range info.Parameters {
		var types []schemas.ResetType
		if parameter.Name == "ResetType" && json.Unmarshal(parameter.AllowableValues, &types) == nil {
			return types
		}
	}
	return nil
}

// getResource reads the Redfish resource at link.
func getResource[T any](client schemas.Client, link string) (*T, error) {
	response, err := client.Get(link) //nolint:bodyclose // DeferredCleanupHTTPResponse reads it to the end and closes it
	defer schemas.DeferredCleanupHTTPResponse(response)
	if err != nil {
		return nil, err
	}
	var resource T
	if err := json.NewDecoder(response.Body).Decode(&resource); err != nil {
		return nil, err
	}
	return &resource, nil
}
