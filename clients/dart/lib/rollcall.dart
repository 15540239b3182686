/// The client of the Rollcall presence server. Start with [Rollcall].
///
/// @docImport 'src/client.dart';
library;

export 'src/client.dart' show Rollcall;
export 'src/connection/connection.dart' show ConnectionStatus;
export 'src/connection/tokens.dart' show TokenCallback, TokenRequest;
export 'src/model/exception.dart';
export 'src/model/values.dart';
export 'src/rooms/room.dart' show Room;
export 'src/tasks/cell.dart' show LiveValue;
