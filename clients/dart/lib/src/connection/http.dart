import '../model/exception.dart';
import '../model/json.dart';
import '../model/message.dart';
import '../tasks/scope.dart';
import '../transport/transport.dart';
import 'nodes.dart';
import 'tokens.dart';

/// Longer than the server lets a request wait for admission or a quorum.
const _callTimeout = Duration(seconds: 30);

/// Calls the HTTP API of the current node, without retries.
final class Http {
  Http(this._transport, this._nodes, this._tokens);

  final Transport _transport;
  final Nodes _nodes;
  final Tokens _tokens;

  Future<Message> call(
    Scope scope,
    String method,
    List<String> path, {
    Map<String, String> query = const {},
    Json? body,
    String? token,
    Duration timeout = _callTimeout,
  }) async {
    final headers = {
      'Authorization': 'Bearer ${token ?? await scope.wait(_tokens.forHttp(scope))}',
      if (body != null) 'Content-Type': 'application/json',
    };
    final url = _nodes.resolve(path, query);
    final response = await scope.limit(
      timeout,
      unreachable(url),
      (scope) => _transport
          .fetch(scope, method, url, headers, body == null ? null : encodeJson(body))
          .onError<Object>((cause, _) => throw unreachable(url, cause)),
    );
    if (response.status == 204) return const Message({});
    if (response.status ~/ 100 == 2) return Message.parse(response.body);
    if (response.status == 401) _tokens.onRejected();
    throw _toException(url, response);
  }
}

RollcallException _toException(Uri url, Response response) {
  final seconds = int.tryParse(response.retryAfter ?? '') ?? 0;
  final retryAfter = seconds > 0 ? Duration(seconds: seconds) : null;
  try {
    return Message.parse(response.body).toException(retryAfter: retryAfter);
  } on RollcallException {
    final code = const {400: 'invalid_request', 401: 'unauthenticated'}[response.status] ?? 'unreachable';
    final message = '${url.authority} responded with HTTP ${response.status}. Check the URL and the proxy.';
    return RollcallException(code, message, retryAfter: retryAfter);
  }
}
