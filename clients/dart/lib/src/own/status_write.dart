import 'dart:async';

import '../model/exception.dart';
import '../model/json.dart';
import '../model/message.dart';
import '../model/values.dart';

/// The first protocol version with `dismiss`.
const _dismissProtocol = 10;

/// One call that sets the manual status.
final class StatusWrite {
  StatusWrite(this.value, this.expiresIn, this.dismiss, this.choicesSeen);

  final ManualStatus value;
  final Duration? expiresIn;
  final List<String>? dismiss;
  final result = Completer<RollcallException?>();

  /// The number of choices from elsewhere that the client had received at the time of the call.
  int choicesSeen;

  bool get hides => value.status == Status.invisible;

  Json body(int protocol) => {
    'status': value.status.name,
    'text': value.text,
    'meta': value.meta,
    if (expiresIn case final duration?) 'expires_in_s': secondsRoundedUp(duration),
    // Nodes before 0.4.0 reject the field.
    if (value.showOffline) 'show_offline': true,
    if (protocol >= _dismissProtocol) 'dismiss': ?dismiss,
  };

  /// The manual status that results if the server applies it at [time].
  ManualStatus appliedAt(DateTime time) => _expiringAt(expiresIn == null ? null : time.add(expiresIn!));

  /// Only the server knows the exact expiry.
  bool produces(ManualStatus status) =>
      status == _expiringAt(status.expiresAt) && (status.expiresAt == null) == (expiresIn == null);

  ManualStatus _expiringAt(DateTime? time) =>
      ManualStatus(value.status, text: value.text, meta: value.meta, expiresAt: time, showOffline: value.showOffline);
}
