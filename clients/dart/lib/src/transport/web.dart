import 'dart:js_interop';

import '../tasks/scope.dart';
import 'transport.dart';

/// The network in a browser.
final class PlatformTransport implements Transport {
  const PlatformTransport();

  @override
  Channel connect(Uri url, List<String> protocols, void Function(String) onText, void Function(Object? cause) onEnd) {
    void onMessage(_MessageEvent event) {
      if (event.data.dartify() case final String text) onText(text);
    }

    final socket = _WebSocket('$url', protocols.jsify())
      ..onmessage = onMessage.toJS
      ..onclose = ((JSAny _) => onEnd(null)).toJS;
    return _Channel(socket);
  }

  @override
  Future<Response> fetch(Scope scope, String method, Uri url, Map<String, String> headers, String? body) async {
    final controller = _AbortController();
    // An external method cannot be torn off.
    // ignore: unnecessary_lambdas
    scope.onCancel(() => controller.abort());
    final options = _RequestInit(
      method: method,
      headers: headers.jsify(),
      body: body,
      redirect: 'error',
      signal: controller.signal,
    );
    final response = await _fetch('$url', options).toDart;
    final text = await response.text().toDart;
    return (status: response.status, body: text.toDart, retryAfter: response.headers.get('Retry-After'));
  }
}

final class _Channel implements Channel {
  _Channel(this._socket);

  final _WebSocket _socket;

  @override
  void send(String text) => _socket.send(text);

  @override
  void close(int code) => _socket.close(code);
}

@JS('WebSocket')
extension type _WebSocket._(JSObject _) implements JSObject {
  external factory _WebSocket(String url, JSAny? protocols);
  external set onmessage(JSFunction handler);
  external set onclose(JSFunction handler);
  external void send(String text);
  external void close(int code);
}

extension type _MessageEvent._(JSObject _) implements JSObject {
  external JSAny? get data;
}

@JS('AbortController')
extension type _AbortController._(JSObject _) implements JSObject {
  external factory _AbortController();
  external JSObject get signal;
  external void abort();
}

@JS('fetch')
external JSPromise<_Response> _fetch(String url, _RequestInit options);

extension type _RequestInit._(JSObject _) implements JSObject {
  external factory _RequestInit({String method, JSAny? headers, String? body, String redirect, JSObject signal});
}

extension type _Response._(JSObject _) implements JSObject {
  external int get status;
  external _Headers get headers;
  external JSPromise<JSString> text();
}

extension type _Headers._(JSObject _) implements JSObject {
  external String? get(String name);
}
