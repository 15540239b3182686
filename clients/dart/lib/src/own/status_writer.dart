import 'dart:async';

import '../connection/connection.dart';
import '../connection/link.dart';
import '../model/exception.dart';
import '../model/json.dart';
import '../model/message.dart';
import '../model/values.dart';
import '../tasks/cell.dart';
import '../tasks/retry.dart';
import '../tasks/scope.dart';

/// How long a status is still sent after the client has closed: long enough for a failover.
const _flushTimeout = Duration(seconds: 10);

/// Leaves time to try other nodes.
const _flushAttemptTimeout = Duration(seconds: 3);
const _flushRetryDelay = Duration(milliseconds: 500);

/// A future cannot be canceled, so calls would pile up for as long as there is no connection.
const _pendingMax = 1000;

const _notFlushed = RollcallException(
  'closed',
  'The client was closed before the server confirmed the status. Set it again.',
);
const _displaced = RollcallException(
  'limit_exceeded',
  '$_pendingMax newer statuses wait for a connection, so this one is dropped.',
);

final class _Write {
  _Write(this.value, this.expiresIn);

  final ManualStatus value;
  final Duration? expiresIn;
  final result = Completer<RollcallException?>();

  bool get hides => value.status == Status.invisible;

  Json get frame => {'type': 'status', ...body};

  Json get body => {
    'status': value.status.name,
    'text': value.text,
    'meta': value.meta,
    if (expiresIn case final duration?) 'expires_in_s': secondsRoundedUp(duration),
    // Nodes before 0.4.0 reject the field.
    if (value.showOffline) 'show_offline': true,
  };

  ManualStatus get confirmed => ManualStatus(
    value.status,
    text: value.text,
    meta: value.meta,
    expiresAt: expiresIn == null ? null : DateTime.timestamp().add(expiresIn!),
    showOffline: value.showOffline,
  );
}

/// Sets the manual status. Of several waiting calls, only the newest is sent, and all share its success.
final class StatusWriter {
  StatusWriter(this._connection) {
    _connection.onEachLink(_connection.scope, (link) async {
      while (true) {
        await link.scope.until([_pending], () => _pending.value.isNotEmpty);
        await _send(link, _pending.value);
      }
    });
  }

  final current = Cell<ManualStatus?>(null);
  final Connection _connection;

  /// Oldest first.
  final _pending = Cell<List<_Write>>(const []);

  Future<void> set(ManualStatus value, Duration? expiresIn) async {
    final write = _Write(value, expiresIn);
    final writes = _pending.value = [..._pending.value, write];
    // An `invisible` stays, because the newer statuses may be rejected.
    if (writes.length > _pendingMax) _complete([writes[writes.first.hides ? 1 : 0]], _displaced);
    if (await write.result.future case final error?) throw error;
  }

  /// Holds back what others would see until a pending `invisible` is confirmed.
  Future<void> awaitInvisible(Scope scope) =>
      scope.until([_pending], () => !_pending.value.any((write) => write.hides));

  /// Fails the waiting calls with [cause]. Without one, sends the newest over HTTP, which opens no session.
  Future<void> close(RollcallException? cause) async {
    final writes = _pending.value;
    if (cause != null || writes.isEmpty) return _complete(writes, cause);
    // An older status may be in flight on the socket, and must not take effect last.
    _connection.link?.request(writes.last.frame).ignore();
    _complete(writes, await failureOf(Scope().limit(_flushTimeout, _notFlushed, _flushNewestValid)));
  }

  Future<void> _send(Link link, List<_Write> writes) async {
    final (newest, before) = (writes.last, current.value);
    final error = await failureOf(link.request(newest.frame));
    if (error == null) {
      // The `setting` frame may come later.
      if (current.value == before) current.value = newest.confirmed;
      _complete(writes, null);
    } else if (error.retryAfter == null) {
      _complete([newest], error);
    } else {
      await link.scope.until([_pending], () => _pending.value.lastOrNull != newest, timeout: error.retryAfter);
    }
  }

  void _complete(Iterable<_Write> writes, RollcallException? error) {
    for (final write in writes) {
      if (!write.result.isCompleted) write.result.complete(error);
    }
    _pending.value = [..._pending.value.where((write) => !write.result.isCompleted)];
  }

  /// Falls back to an earlier `invisible` if the newest is rejected.
  Future<void> _flushNewestValid(Scope scope) async {
    while (_pending.value.isNotEmpty) {
      final writes = _pending.value;
      final error = await failureOf(_flush(scope, writes.last.body));
      if (error == null) return;
      _complete(writes.skip(writes.lastIndexWhere((write) => write.hides && write != writes.last) + 1), error);
    }
  }

  Future<void> _flush(Scope scope, Json body) async {
    // The app's callback may already return the next user's token.
    final token = _connection.tokens.held ?? (throw _notFlushed);
    final user = _connection.tokens.user ?? 'me';
    Future<RollcallException?> put(List<String> path, Json body) => failureOf(
      _connection.http.call(
        scope,
        'PUT',
        ['users', user, ...path],
        body: body,
        token: token,
        timeout: _flushAttemptTimeout,
      ),
    );

    while (true) {
      // The heartbeat of an unknown session changes nothing, and fails with `revoked` if the user was deleted.
      var error = await put(['sessions', 'deletion-check'], const {});
      if (error == null || error.code == 'unknown_session') error = await put(['status'], body);
      if (error == null) return;
      if (!const {'unreachable', 'unavailable', 'rate_limited'}.contains(error.code)) throw error;
      _connection.nodes.failOver();
      await scope.sleep(_flushRetryDelay);
    }
  }
}
