//! Describes a route and turns the description into an operation of the document. This adds everything that all calls of a kind
//! share: path parameters, headers and error responses.

use super::{
    rooms::ROOM,
    schema::{Shape, integer_or_null, named, named_as, pattern, string},
    shapes::USER,
};
use crate::{
    context::request::{BYTES, Permission},
    http::problem::Code,
};
use rollcall_presence::limits;
use std::collections::BTreeMap;
use utoipa::openapi::{
    ContentBuilder, HeaderBuilder, RefOr, Required, Response, ResponseBuilder, Schema,
    link::{Link, LinkBuilder},
    path::{Operation, OperationBuilder, Parameter, ParameterBuilder, ParameterIn},
    request_body::RequestBodyBuilder,
    security::SecurityRequirement,
};

/// A group ID.
pub(super) const GROUP: &str = "^(?!(?:\\.|\\.\\.|me)$)[A-Za-z0-9._~@+|=-]{1,128}$";

/// The name of the security scheme.
pub(crate) const BEARER: &str = "bearer";
/// A user ID in a path. `me` is an alias for the token's subject.
const USER_IN_PATH: &str = "^(?!\\.{1,2}$)[A-Za-z0-9._~:@+|=-]{1,128}$";

#[derive(Debug, Clone, Copy)]
pub(crate) enum ResponseBody {
    Nothing,
    /// JSON with this schema of the document.
    Json(&'static str),
    /// A body of this media type.
    Other(&'static str),
}

pub(crate) struct RouteDescription {
    pub(crate) id: &'static str,
    tag: &'static str,
    summary: &'static str,
    text: String,
    pub(crate) need: Option<Permission>,
    parameters: Vec<Parameter>,
    body: Option<(&'static str, bool)>,
    /// Whether the route accepts a binary body.
    has_binary_body: bool,
    responses: Vec<(u16, &'static str, ResponseBody, &'static [&'static str])>,
    errors: Vec<Code>,
    /// The operations that a client can call on the session that this one created.
    links_to: &'static [&'static str],
}

/// Describes an API call that requires a token, with the errors that all such calls share.
pub(crate) fn call(need: Permission, tag: &'static str, id: &'static str, summary: &'static str) -> RouteDescription {
    let errors = vec![
        Code::InvalidRequest,
        Code::HeadersTooLarge,
        Code::Unauthenticated,
        Code::Forbidden,
        Code::RateLimited,
        Code::Internal,
        Code::Unavailable,
    ];
    RouteDescription { need: Some(need), errors, ..page(id, summary) }.tagged(tag)
}

/// Describes a page or health check, which needs no token.
pub(crate) fn page(id: &'static str, summary: &'static str) -> RouteDescription {
    RouteDescription {
        id,
        tag: "pages",
        summary,
        text: String::new(),
        need: None,
        parameters: Vec::new(),
        body: None,
        has_binary_body: false,
        responses: Vec::new(),
        errors: vec![Code::Internal],
        links_to: &[],
    }
}

impl RouteDescription {
    pub(super) fn tagged(mut self, tag: &'static str) -> Self {
        self.tag = tag;
        self
    }

    pub(crate) fn text(mut self, text: impl Into<String>) -> Self {
        self.text = text.into();
        self
    }

    pub(crate) fn responses(mut self, status: u16, text: &'static str, body: ResponseBody) -> Self {
        self.responses.push((status, text, body, &[]));
        self
    }

    /// Like [`responses`](Self::responses), with additional headers.
    pub(crate) fn response_with_headers(
        mut self,
        status: u16,
        text: &'static str,
        body: ResponseBody,
        headers: &'static [&'static str],
    ) -> Self {
        self.responses.push((status, text, body, headers));
        self
    }

    pub(crate) fn fails_with(mut self, code: Code) -> Self {
        self.errors.push(code);
        self
    }

    /// Links the created session to these operations.
    pub(crate) fn links_to(mut self, operations: &'static [&'static str]) -> Self {
        self.links_to = operations;
        self
    }

    /// Adds a JSON body, with the errors that a body can cause.
    pub(crate) fn body(mut self, shape: &'static str, required: bool) -> Self {
        self.body = Some((shape, required));
        self.fails_with(Code::UnsupportedMediaType).fails_with(Code::PayloadTooLarge).fails_with(Code::RequestTimeout)
    }

    /// Adds a binary body, with the errors that a body can cause.
    pub(crate) fn bytes_body(mut self) -> Self {
        self.has_binary_body = true;
        self.fails_with(Code::UnsupportedMediaType).fails_with(Code::PayloadTooLarge).fails_with(Code::RequestTimeout)
    }

    /// Marks a write without a body. An empty object is accepted too, so the body errors apply.
    pub(crate) fn without_body(self) -> Self {
        self.fails_with(Code::UnsupportedMediaType).fails_with(Code::PayloadTooLarge).fails_with(Code::RequestTimeout)
    }

    /// Marks a write that may be repeated safely with an idempotency key.
    pub(crate) fn idempotent(self) -> Self {
        let key = pattern(
            "^[!-~]+$",
            1,
            limits::KEY_MAX_BYTES,
            "Makes retries safe for 10 minutes: the request takes effect once. A retry returns the original \
             response, or 409 once that is no longer kept.",
        );
        self.parameter(ParameterIn::Header, "Idempotency-Key", key).fails_with(Code::Conflict)
    }

    pub(crate) fn query(self, name: &'static str, shape: Shape) -> Self {
        self.parameter(ParameterIn::Query, name, shape)
    }

    /// Adds a query parameter that is `true` or `false`.
    pub(crate) fn flag(self, name: &'static str, text: &str) -> Self {
        self.query(name, named_as("Flag", text))
    }

    pub(crate) fn parameter(mut self, location: ParameterIn, name: &'static str, shape: Shape) -> Self {
        self.parameters.push(parameter(location, name, shape, Required::False));
        self
    }

    pub(crate) fn required_parameter(mut self, location: ParameterIn, name: &'static str, shape: Shape) -> Self {
        self.parameters.push(parameter(location, name, shape, Required::True));
        self
    }

    pub(crate) fn paginated(self) -> Self {
        self.limited("The maximum number of items per page.")
            .query("cursor", string("The value of `next` from the previous page."))
    }

    pub(crate) fn limited(self, text: &str) -> Self {
        let limit = integer_or_null(1, limits::PAGE_MAX as u64, text);
        let limit = match limit {
            RefOr::T(Schema::Object(mut object)) => {
                object.schema_type = utoipa::openapi::schema::Type::Integer.into();
                object.default = Some((limits::PAGE_DEFAULT as u64).into());
                object.into()
            }
            other => other,
        };
        self.query("limit", limit)
    }

    pub(crate) fn query_names(&self) -> Vec<String> {
        let in_query = self.parameters.iter().filter(|parameter| parameter.parameter_in == ParameterIn::Query);
        in_query.map(|parameter| parameter.name.clone()).collect()
    }

    /// Builds the operation for the route at `path`.
    pub(crate) fn operation(self, path: &str) -> Operation {
        let scope_note = match self.need {
            None => "",
            Some(Permission::Token) => "Accepts any token with the `user`, `service` or `admin` scope.",
            Some(Permission::Own) => "Requires the user's own token or the `service` scope.",
            Some(Permission::Service | Permission::Erasure) => "Requires the `service` scope.",
            Some(Permission::Monitor) => "Requires the `monitor` or `admin` scope.",
            Some(Permission::Admin) => "Requires the `admin` scope.",
        };
        let text = [self.text.trim(), scope_note].join("\n\n");
        let mut operation =
            OperationBuilder::new().operation_id(Some(self.id)).tag(self.tag).summary(Some(self.summary));
        if !text.trim().is_empty() {
            operation = operation.description(Some(text.trim()));
        }
        for parameter in path_parameters(path).into_iter().chain(self.parameters) {
            operation = operation.parameter(parameter);
        }
        let request_id = string(
            "Echoed in the response if it consists of 1 to 128 characters from A-Z a-z 0-9 - _ . : / + = @ ~. \
             Otherwise the server generates an ID.",
        );
        operation = operation.parameter(parameter(ParameterIn::Header, "X-Request-Id", request_id, Required::False));
        if let Some((shape, required)) = self.body {
            let content = ContentBuilder::new().schema(Some(named(shape))).build();
            let required = if required { Required::True } else { Required::False };
            let body = RequestBodyBuilder::new().content("application/json", content).required(Some(required));
            operation = operation.request_body(Some(body.build()));
        }
        if self.has_binary_body {
            let content = ContentBuilder::new().schema(Some(string("Content of this media type."))).build();
            let body = RequestBodyBuilder::new().content(BYTES, content).required(Some(Required::False));
            operation = operation.request_body(Some(body.build()));
        }
        for (status, text, carries, headers) in self.responses {
            let mut response = success_response(text, carries, headers);
            if status == 201 {
                response.links.extend(self.links_to.iter().map(|id| ((*id).to_owned(), links_to(id).into())));
            }
            operation = operation.response(status.to_string(), response);
        }
        for (status, codes) in by_status(&self.errors) {
            operation = operation.response(status.to_string(), error_response(&codes));
        }
        match self.need {
            Some(_) => operation.security(SecurityRequirement::new(BEARER, Vec::<String>::new())).build(),
            None => operation.build(),
        }
    }
}

fn links_to(operation: &str) -> Link {
    let link = LinkBuilder::new().operation_id(operation).parameter("user", "$request.path.user");
    link.parameter("session", "$response.body#/session").build()
}

/// A parameter with the description of its schema, because some viewers show only that of the parameter.
fn parameter(location: ParameterIn, name: &str, shape: Shape, required: Required) -> Parameter {
    let text = match &shape {
        RefOr::Ref(named) => Some(named.description.clone()).filter(|text| !text.is_empty()),
        RefOr::T(Schema::Object(object)) => object.description.clone(),
        RefOr::T(_) => None,
    };
    let parameter = ParameterBuilder::new().name(name).parameter_in(location).required(required);
    parameter.description(text).schema(Some(shape)).build()
}

fn path_parameters(path: &str) -> Vec<Parameter> {
    let names = path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let describe = |name: &str| {
        let shape = match name {
            "user" => {
                pattern(USER_IN_PATH, 1, limits::USER_ID_MAX_BYTES, "A user ID, or `me` for the token's subject.")
            }
            "other" => pattern(USER, 1, limits::USER_ID_MAX_BYTES, "The other user's ID."),
            "viewer" => pattern(USER, 1, limits::USER_ID_MAX_BYTES, "The viewer's ID."),
            "group" => pattern(GROUP, 1, limits::USER_ID_MAX_BYTES, "A group ID."),
            "id" => pattern(
                GROUP,
                1,
                limits::USER_ID_MAX_BYTES,
                "The ID of a scheduled status, which the caller chooses. It is like a group ID.",
            ),
            "room" => pattern(ROOM, 1, limits::USER_ID_MAX_BYTES, "A room ID."),
            "session" => pattern("^[A-Za-z0-9._~-]+$", 1, limits::SESSION_ID_MAX_BYTES, "A session ID."),
            "name" => pattern("^(?!\\.{1,2}$)[A-Za-z0-9._-]+$", 1, limits::NODE_NAME_MAX_BYTES, "A node name."),
            _ => pattern("^[a-z.]+$", 1, 64, "A file name."),
        };
        parameter(ParameterIn::Path, name, shape, Required::True)
    };
    names.map(describe).collect()
}

fn by_status(codes: &[Code]) -> BTreeMap<u16, Vec<Code>> {
    let mut by_status: BTreeMap<u16, Vec<Code>> = BTreeMap::new();
    for code in codes {
        by_status.entry(code.status().as_u16()).or_default().push(*code);
    }
    by_status
}

fn header(name: &str) -> utoipa::openapi::Header {
    let (text, shape) = match name {
        "Retry-After" => ("When to retry.", super::schema::integer(1, 86_400, "Seconds to wait.")),
        "WWW-Authenticate" => ("The authentication scheme.", super::schema::constant("Bearer")),
        "Location" => ("The URL of the new session.", string("A path.")),
        "Allow" => ("The methods that the path supports.", string("A comma-separated list of methods.")),
        "X-Request-Id" => ("The request ID.", string("The client's ID, or a generated one.")),
        "Cache-Control" => ("Whether the response may be cached.", string("no-store for all calls under /v1.")),
        "Sec-WebSocket-Protocol" => ("The chosen subprotocol.", string("rollcall.v1 if the client offered it.")),
        _ => ("A header of the WebSocket handshake.", string("A value that the client library checks.")),
    };
    HeaderBuilder::new().schema(Some(shape)).description(Some(text)).build()
}

fn with_headers(mut response: ResponseBuilder, names: &[&str]) -> Response {
    for name in ["X-Request-Id", "Cache-Control"].iter().chain(names) {
        response = response.header(*name, header(name));
    }
    response.build()
}

fn success_response(text: &str, body: ResponseBody, headers: &[&str]) -> Response {
    let response = ResponseBuilder::new().description(text);
    let response = match body {
        ResponseBody::Nothing => response,
        ResponseBody::Json(shape) => {
            response.content("application/json", ContentBuilder::new().schema(Some(named(shape))).build())
        }
        ResponseBody::Other(kind) => {
            response.content(kind, ContentBuilder::new().schema(Some(string("Content of this media type."))).build())
        }
    };
    with_headers(response, headers)
}

fn error_response(codes: &[Code]) -> Response {
    let names: Vec<String> = codes.iter().map(|code| format!("`{}` ({})", code.name(), code.title())).collect();
    let response = ResponseBuilder::new().description(names.join(", "));
    let response =
        response.content("application/problem+json", ContentBuilder::new().schema(Some(named("Problem"))).build());
    let mut headers: Vec<&str> = Vec::new();
    if codes.contains(&Code::Unauthenticated) {
        headers.push("WWW-Authenticate");
    }
    if codes.contains(&Code::RateLimited) || codes.contains(&Code::Unavailable) {
        headers.push("Retry-After");
    }
    with_headers(response, &headers)
}
