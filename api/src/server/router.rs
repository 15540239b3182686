//! The table of all routes. The router is built from it, the OpenAPI document describes it, and it decides which calls are
//! audited. A request without a route is rejected before its token is checked.

use crate::{
    admission::rates::ServiceLimitExemption,
    context::{api::Api, request::Permission},
    http::{
        extensions::FromOpsListener,
        problem::{Code, Problem},
    },
    openapi::{self, RouteDescription, descriptions},
    routes::{
        activity, bans, cluster, dnd, export, groups, health, lists, metrics, pages, presence, privacy, profile,
        rebalance, rooms, scheduled_statuses, sessions, status, time_in_status, users_by_status, visibility,
    },
    service::Caller,
    sse,
    telemetry::{audit::AuditedRoute, metrics::meter::Meter},
    websocket::{self, polling},
};
use axum::{
    Extension, Router,
    extract::{Request, State},
    handler::Handler,
    response::{IntoResponse, Response},
    routing::{MethodFilter, on},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, header};
use std::sync::{Arc, LazyLock};

/// A path with one method, its handler and its description in the OpenAPI document.
pub(crate) struct Route {
    pub(crate) path: &'static str,
    pub(crate) method: Method,
    /// Returns the description for the OpenAPI document. It is a required field, so every route is documented.
    pub(crate) describe: fn() -> RouteDescription,
    /// Whether `http.ops_listen` moves the route to a separate address.
    ops: bool,
    /// Whether its calls are audited although it is not a cluster route.
    audited: bool,
    handler: ErasedHandler,
}

type ResponseFuture = BoxFuture<'static, Response>;

/// A handler without its type, so that [`Wrapped`] and axum's services are compiled once for all routes.
type ErasedHandler = Arc<dyn Fn(Request, Api) -> ResponseFuture + Send + Sync>;

impl Route {
    fn new<H, T>(method: Method, path: &'static str, handler: H, describe: fn() -> RouteDescription) -> Self
    where
        H: Handler<T, Api, Future = ResponseFuture>,
        T: 'static,
    {
        let handler = Arc::new(move |request, api| handler.clone().call(request, api));
        Self { path, method, describe, ops: false, audited: false, handler }
    }

    fn ops_route(self) -> Self {
        Self { ops: true, ..self }
    }

    fn audited(self) -> Self {
        Self { audited: true, ..self }
    }

    /// For calls whose rejection would show a wrong presence, or leave a user's access open.
    fn exempt_from_service_limits(self) -> Self {
        let inner = self.handler;
        let handler = Arc::new(move |mut request: Request, api| {
            request.extensions_mut().insert(ServiceLimitExemption);
            inner(request, api)
        });
        Self { handler, ..self }
    }

    /// How the audit log recognizes the route, if it is administrative. Cluster routes are, unless `monitor` may call them.
    fn audit(self) -> Option<AuditedRoute> {
        let description = (self.describe)();
        let is_administrative = match description.need {
            Some(Permission::Admin) => true,
            Some(Permission::Monitor) => false,
            _ => self.path.starts_with("/v1/cluster/"),
        };
        (self.audited || is_administrative)
            .then(|| AuditedRoute::new(description.id, self.method, self.path, description.query_names()))
    }
}

fn get<H: Handler<T, Api, Future = ResponseFuture>, T: 'static>(
    path: &'static str,
    handler: H,
    describe: fn() -> RouteDescription,
) -> Route {
    Route::new(Method::GET, path, handler, describe)
}

fn post<H: Handler<T, Api, Future = ResponseFuture>, T: 'static>(
    path: &'static str,
    handler: H,
    describe: fn() -> RouteDescription,
) -> Route {
    Route::new(Method::POST, path, handler, describe)
}

fn put<H: Handler<T, Api, Future = ResponseFuture>, T: 'static>(
    path: &'static str,
    handler: H,
    describe: fn() -> RouteDescription,
) -> Route {
    Route::new(Method::PUT, path, handler, describe)
}

fn delete<H: Handler<T, Api, Future = ResponseFuture>, T: 'static>(
    path: &'static str,
    handler: H,
    describe: fn() -> RouteDescription,
) -> Route {
    Route::new(Method::DELETE, path, handler, describe)
}

/// Every route of the API.
pub(crate) fn table() -> Vec<Route> {
    let mut all = users();
    all.extend(lists());
    all.extend(groups());
    all.extend(backends());
    all.extend([
        post("/v1/presence/query", presence::query, descriptions::query),
        get("/v1/connect", websocket::connect, descriptions::connect),
        get("/v1/poll", polling::probe, openapi::polling::probe),
        post("/v1/poll", polling::open, openapi::polling::open),
        post("/v1/poll/receive", polling::receive, openapi::polling::receive),
        post("/v1/poll/send", polling::send, openapi::polling::send),
        get("/v1/gateway", websocket::gateway::connect, openapi::gateway::connect),
        post("/v1/profiles/query", profile::query, descriptions::query_profiles),
        get("/v1/events", sse::events, descriptions::events),
        get("/v1/rooms", rooms::list, descriptions::rooms),
        post("/v1/rooms/query", rooms::query, descriptions::query_rooms),
        get("/v1/rooms/{room}", rooms::members, descriptions::room_members),
        delete("/v1/rooms/{room}/users/{user}", rooms::remove_user, descriptions::remove_from_room).audited(),
        get("/v1/cluster/status", cluster::status, descriptions::cluster_status),
        get("/v1/cluster/figures", cluster::stats, descriptions::cluster_stats),
        get("/v1/cluster/events", cluster::events, descriptions::cluster_events),
        get("/v1/cluster/top", cluster::top, descriptions::cluster_top),
        get("/v1/cluster/locate/{user}", cluster::locate, descriptions::locate),
        post("/v1/cluster/nodes/{name}/drain", cluster::drain, descriptions::drain),
        delete("/v1/cluster/nodes/{name}/drain", cluster::undrain, descriptions::undrain),
        put("/v1/cluster/replication", cluster::set_replication, descriptions::set_replication),
        post("/v1/cluster/rebalance", rebalance::start, descriptions::rebalance),
        post("/v1/cluster/finalize", cluster::finalize, descriptions::finalize),
        delete("/v1/cluster/nodes/{name}", cluster::remove, descriptions::remove),
        post("/v1/cluster/repair", cluster::repair, descriptions::repair),
        get("/v1/cluster/backup", cluster::backup, descriptions::backup),
        post("/v1/cluster/backup/confirm", cluster::confirm_backup, descriptions::confirm_backup),
        post("/v1/cluster/restore", cluster::restore, descriptions::restore),
        post("/v1/cluster/restore/complete", cluster::complete_restore, descriptions::complete_restore),
        get("/healthz", health::live, descriptions::liveness).ops_route(),
        get("/readyz", health::ready, descriptions::readiness).ops_route(),
        get("/metrics", metrics::metrics, descriptions::metrics).ops_route(),
        get("/openapi.json", document, descriptions::document),
        get("/docs", pages::docs, descriptions::docs),
        get("/docs/{file}", pages::docs_file, descriptions::docs_file),
        get("/", pages::dashboard, descriptions::dashboard),
        get("/dashboard/{file}", pages::dashboard_file, descriptions::dashboard_file),
        get("/playground", pages::playground, descriptions::playground),
        get("/playground/{file}", pages::playground_file, descriptions::playground_file),
        get("/rollcall.js", pages::browser_client, descriptions::browser_client),
        get("/rollcall/{file}", pages::translation, descriptions::translation),
    ]);
    all
}

fn users() -> Vec<Route> {
    vec![
        get("/v1/users", users_by_status::list, descriptions::users_by_status),
        delete("/v1/users/{user}", presence::delete_user, descriptions::delete_user).audited(),
        get("/v1/users/{user}/presence", presence::presence, descriptions::presence),
        get("/v1/users/{user}/history", presence::history, descriptions::history),
        get("/v1/users/{user}/sessions", sessions::list, descriptions::sessions),
        post("/v1/users/{user}/sessions", sessions::open, descriptions::open_session),
        put("/v1/users/{user}/sessions/{session}", sessions::heartbeat, descriptions::heartbeat)
            .exempt_from_service_limits(),
        delete("/v1/users/{user}/sessions/{session}", sessions::end, descriptions::end_session)
            .exempt_from_service_limits(),
        get("/v1/users/{user}/status", status::get, descriptions::status),
        put("/v1/users/{user}/status", status::put, descriptions::put_status),
        delete("/v1/users/{user}/status", status::clear, descriptions::clear_status),
        get("/v1/users/{user}/dnd", dnd::get, openapi::dnd::get),
        delete("/v1/users/{user}/dnd", dnd::end, openapi::dnd::end),
        put("/v1/users/{user}/dnd/snooze", dnd::snooze, openapi::dnd::snooze),
        put("/v1/users/{user}/dnd/schedule", dnd::put_schedule, openapi::dnd::put_schedule),
        delete("/v1/users/{user}/dnd/schedule", dnd::delete_schedule, openapi::dnd::delete_schedule),
        get("/v1/users/{user}/scheduled-statuses", scheduled_statuses::list, openapi::scheduled_statuses::list),
        put("/v1/users/{user}/scheduled-statuses", scheduled_statuses::replace, openapi::scheduled_statuses::replace),
        put("/v1/users/{user}/scheduled-statuses/{id}", scheduled_statuses::put, openapi::scheduled_statuses::put),
        delete(
            "/v1/users/{user}/scheduled-statuses/{id}",
            scheduled_statuses::delete,
            openapi::scheduled_statuses::delete,
        ),
        get("/v1/users/{user}/privacy", privacy::get, descriptions::privacy),
        put("/v1/users/{user}/privacy", privacy::put, descriptions::put_privacy),
        get("/v1/users/{user}/profile", profile::get, descriptions::profile),
        put("/v1/users/{user}/profile", profile::put, descriptions::put_profile),
        delete("/v1/users/{user}/profile", profile::delete, descriptions::delete_profile),
    ]
}

fn lists() -> Vec<Route> {
    vec![
        get("/v1/users/{user}/contacts", lists::contacts, descriptions::contacts),
        post("/v1/users/{user}/contacts", lists::change_contacts, descriptions::change_contacts),
        put("/v1/users/{user}/contacts/{other}", lists::add_contact, descriptions::add_contact),
        delete("/v1/users/{user}/contacts/{other}", lists::remove_contact, descriptions::remove_contact),
        get("/v1/users/{user}/blocks", lists::blocks, descriptions::blocks),
        post("/v1/users/{user}/blocks", lists::change_blocks, descriptions::change_blocks),
        put("/v1/users/{user}/blocks/{other}", lists::add_block, descriptions::add_block),
        delete("/v1/users/{user}/blocks/{other}", lists::remove_block, descriptions::remove_block),
    ]
}

fn backends() -> Vec<Route> {
    vec![
        post("/v1/activity/query", activity::query, openapi::backends::query_activity),
        post("/v1/time-in-status/query", time_in_status::query, openapi::backends::query_time_in_status),
        get("/v1/users/{user}/visibility/{viewer}", visibility::get, openapi::backends::visibility),
        get("/v1/users/{user}/export", export::get, openapi::backends::export_user).audited(),
        get("/v1/bans", bans::list, openapi::backends::list_bans),
        get("/v1/users/{user}/ban", bans::get, openapi::backends::get_ban),
        put("/v1/users/{user}/ban", bans::put, openapi::backends::ban).audited().exempt_from_service_limits(),
        delete("/v1/users/{user}/ban", bans::delete, openapi::backends::unban).audited(),
        post("/v1/users/{user}/revoke-tokens", bans::revoke_tokens, openapi::backends::revoke_tokens)
            .audited()
            .exempt_from_service_limits(),
        put("/v1/users/{user}/last-seen", presence::put_last_seen, openapi::backends::set_last_seen),
    ]
}

fn groups() -> Vec<Route> {
    vec![
        get("/v1/groups/{group}", groups::size, openapi::groups::size),
        delete("/v1/groups/{group}", groups::delete, openapi::groups::delete).audited(),
        get("/v1/groups/{group}/members", groups::members, openapi::groups::members),
        post("/v1/groups/{group}/members", groups::change_members, openapi::groups::change_members).audited(),
        put("/v1/groups/{group}/members/{user}", groups::add_member, openapi::groups::add_member).audited(),
        delete("/v1/groups/{group}/members/{user}", groups::remove_member, openapi::groups::remove_member).audited(),
        get("/v1/users/{user}/groups", groups::of_user, openapi::groups::of_user),
    ]
}

/// The routes whose calls are written to the audit log.
pub(crate) fn audited_routes() -> &'static [AuditedRoute] {
    static ROUTES: LazyLock<Vec<AuditedRoute>> =
        LazyLock::new(|| table().into_iter().filter_map(Route::audit).collect());
    &ROUTES
}

/// The router for clients. It includes health and metrics unless the settings move them to a separate address.
pub(crate) fn client_router(api: &Api) -> Router {
    let http = &api.options().http;
    let moved = http.ops_listen.as_ref().is_some_and(|ops| *ops != http.listen);
    build(api, |route| !(moved && route.ops))
}

/// The router for the separate address: health and metrics for operators' tools.
pub(crate) fn ops_only(api: &Api) -> Router {
    build(api, |route| route.ops).layer(Extension(FromOpsListener))
}

fn build(api: &Api, include: impl Fn(&Route) -> bool) -> Router {
    let mut router = Router::new();
    for Route { path, method, handler, .. } in table().into_iter().filter(include) {
        let meter = api.metrics().route(path, &method);
        let filter = MethodFilter::try_from(method).unwrap_or(MethodFilter::GET);
        router = router.route(path, on(filter, Wrapped { handler, meter }));
    }
    router.fallback(no_route).method_not_allowed_fallback(no_method).with_state(api.clone())
}

/// Wraps every handler: completes the [`token_check`](crate::auth::token_check), and attaches the route's counters to the response.
/// The envelope updates them once the response is complete.
#[derive(Clone)]
struct Wrapped {
    handler: ErasedHandler,
    meter: Meter,
}

impl Handler<(), Api> for Wrapped {
    type Future = ResponseFuture;

    fn call(self, mut request: Request, api: Api) -> Self::Future {
        let caller = Caller::pending();
        request.extensions_mut().insert(caller.clone());
        let (handling, meter) = ((self.handler)(request, api.clone()), self.meter);
        Box::pin(async move {
            let mut response = handling.await;
            let failure = response.extensions().get::<Problem>().map(|problem| problem.code);
            if let Err(denied) = api.token_checker().finish(api.service(), &caller, failure).await {
                response = denied.into_response();
            }
            response.extensions_mut().insert(meter);
            response
        })
    }
}

/// `GET /openapi.json`
async fn document(State(api): State<Api>) -> Response {
    const JSON: HeaderValue = HeaderValue::from_static("application/json");
    ([(header::CONTENT_TYPE, JSON)], api.document(openapi_json)).into_response()
}

/// The OpenAPI document of all routes, as JSON.
pub(crate) fn openapi_json() -> Bytes {
    openapi::json(table().into_iter().map(|route| (route.path, route.method, (route.describe)())).collect())
}

async fn no_route() -> Problem {
    Problem::new(Code::NotFound, "no such path; see /docs for the API. A base URL must not include /v1")
}

async fn no_method() -> Problem {
    Problem::new(Code::MethodNotAllowed, "method not allowed for this path; see the Allow header")
}
