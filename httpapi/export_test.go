package httpapi

var OpenAPI = openAPI

func (a *API) BatchesInFlight() int64 { return a.batch.BatchesInFlight() }

func (a *API) ListsInFlight() int { return int(a.buckets.ListsInFlight()) }
