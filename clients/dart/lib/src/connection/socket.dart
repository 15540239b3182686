import 'dart:async';
import 'dart:convert';

import '../model/exception.dart';
import '../model/json.dart';
import '../model/message.dart';
import '../tasks/cell.dart';
import '../tasks/scope.dart';
import '../transport/transport.dart';
import 'nodes.dart';

/// The server closes the connection after a larger frame.
const _frameMaxBytes = 128 * 1024;

/// How long to wait for the closing handshake.
const _closeTimeout = Duration(seconds: 5);

/// One WebSocket, with requests matched to their responses.
final class Socket {
  /// The token is a subprotocol on every platform. Like a browser, `dart:io` hides the body of a rejected handshake, and
  /// this way the server sends the error as a frame.
  Socket(Transport transport, this.url, String token, this._onFrame) {
    try {
      final address = url.replace(scheme: url.isScheme('https') ? 'wss' : 'ws');
      _channel = transport.connect(address, ['rollcall.v1', 'bearer.$token'], _receive, _onEnd);
    } on Object catch (cause) {
      // Such as an insecure URL on a secure page.
      throw unreachable(url, cause);
    }
  }

  final Uri url;

  /// Why the socket is no longer usable. Later frames are ignored.
  final failure = Cell<Exception?>(null);

  /// Whether a response is due.
  final isBusy = Cell(false);
  final framesReceived = Cell(0);

  /// Receives every frame that is not a response to a request. An exception becomes the [failure].
  final void Function(Socket, Message) _onFrame;
  final _pending = <int, void Function(Message)>{};
  final _hasEnded = Cell(false);
  late final Channel _channel;
  int _lastId = 0;

  /// Sends a frame without an ID. If the server rejects it, the client reconnects.
  void send(Json frame) {
    final text = encodeJson(frame);
    if (utf8.encode(text).length > _frameMaxBytes) {
      throw RollcallException('invalid_request', 'The ${frame['type']} request exceeds 128 KiB. Send less data.');
    }
    if (failure.value == null) _channel.send(text);
  }

  /// Sends a request and waits for the whole response. [onPart] runs before any later frame is processed.
  Future<void> request(Scope scope, Json frame, [void Function(Message)? onPart]) async {
    if (!scope.isActive) throw const Canceled();
    final id = ++_lastId;
    final result = Completer<void>();
    _pending[id] = (part) {
      if (!scope.isActive || result.isCompleted) return;
      if (part.type == 'error') return result.completeError(part.toException());
      onPart?.call(part);
      if (!part.more) result.complete();
    };
    isBusy.value = true;
    try {
      send({...frame, 'id': id});
      await scope.wait(result.future);
    } finally {
      _pending.remove(id);
      isBusy.value = _pending.isNotEmpty;
    }
  }

  void fail(Exception cause) => failure.value ??= cause;

  Future<void> close(int code) {
    fail(const Canceled());
    _channel.close(code);
    return Scope().until([_hasEnded], () => _hasEnded.value, timeout: _closeTimeout);
  }

  void _receive(String text) {
    if (failure.value != null) return;
    framesReceived.value++;
    try {
      final frame = Message.parse(text);
      if (frame.id == null) return _onFrame(this, frame);
      _pending[frame.id]?.call(frame);
    } on Exception catch (cause) {
      fail(cause);
    }
  }

  void _onEnd(Object? cause) {
    _hasEnded.value = true;
    fail(unreachable(url, cause));
  }
}
